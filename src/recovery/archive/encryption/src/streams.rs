//! Adapts the writer and the reader of `age` to callers that push chunks of any size.
use age::stream::{StreamReader, StreamWriter};
use age::x25519::Identity;
use age::{DecryptError, Decryptor, Encryptor};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::rc::Rc;

const CHUNK_BYTES: usize = 64 << 10; // fixed by the format
const SEALED_CHUNK_BYTES: usize = CHUNK_BYTES + 16;

/// The codes of age_abi.h.
pub enum Failure {
    NoKey = 1,
    Corrupt = 2,
    Internal = 3,
}

pub trait Transform {
    fn update(&mut self, keys: &[Identity], input: &[u8], last: bool, output: &mut Vec<u8>) -> Result<(), Failure>;
}

/// The ciphertext. `age` owns one end of it and gives no access to that.
#[derive(Clone, Default)]
struct Pipe(Rc<RefCell<VecDeque<u8>>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Pipe {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.borrow_mut().read(bytes)
    }
}

#[derive(Default)]
pub struct Encryption {
    pipe: Pipe,
    writer: Option<StreamWriter<Pipe>>,
}

impl Encryption {
    fn write(&mut self, key: &Identity, input: &[u8], last: bool) -> io::Result<()> {
        let mut writer = match self.writer.take() {
            Some(writer) => writer,
            None => Encryptor::with_recipients(std::iter::once(&key.to_public() as _))
                .map_err(|_| io::ErrorKind::InvalidInput)?
                .wrap_output(self.pipe.clone())?,
        };
        writer.write_all(input)?;
        if last {
            writer.finish()?;
        } else {
            self.writer = Some(writer);
        }
        Ok(())
    }
}

impl Transform for Encryption {
    fn update(&mut self, keys: &[Identity], input: &[u8], last: bool, output: &mut Vec<u8>) -> Result<(), Failure> {
        self.write(keys.first().ok_or(Failure::NoKey)?, input, last).map_err(|_| Failure::Internal)?;
        self.pipe.0.borrow_mut().read_to_end(output).map(drop).map_err(|_| Failure::Internal)
    }
}

#[derive(Default)]
pub struct Decryption {
    pipe: Pipe,
    reader: Option<StreamReader<Pipe>>,
}

impl Decryption {
    fn read_header(&self, keys: &[Identity]) -> Result<StreamReader<Pipe>, Failure> {
        let decryptor = Decryptor::new(self.pipe.clone()).map_err(|_| Failure::Corrupt)?;
        decryptor.decrypt(keys.iter().map(|key| key as _)).map_err(|error| match error {
            DecryptError::NoMatchingKeys => Failure::NoKey,
            _ => Failure::Corrupt,
        })
    }
}

impl Transform for Decryption {
    fn update(&mut self, keys: &[Identity], input: &[u8], last: bool, output: &mut Vec<u8>) -> Result<(), Failure> {
        self.pipe.0.borrow_mut().extend(input);
        // The reader takes an empty pipe for the end of the file. It consumes the header or one chunk per call, so it
        // is called only while there is more than that.
        while last || self.pipe.0.borrow().len() > SEALED_CHUNK_BYTES {
            let Some(reader) = &mut self.reader else {
                self.reader = Some(self.read_header(keys)?);
                continue;
            };
            let begin = output.len();
            output.resize(begin + CHUNK_BYTES, 0);
            let size = reader.read(&mut output[begin..]).map_err(|_| Failure::Corrupt)?;
            output.truncate(begin + size);
            if size == 0 {
                break;
            }
        }
        Ok(())
    }
}
