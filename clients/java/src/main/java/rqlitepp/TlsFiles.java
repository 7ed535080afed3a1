package rqlitepp;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** The PEM files of a URL. Each may be null. */
record TlsFiles(String ca, String cert, String key) {
    static final TlsFiles NONE = new TlsFiles(null, null, null);

    private static final Pattern PRIVATE_KEY = Pattern.compile("-----BEGIN PRIVATE KEY-----([^-]*)-----END");

    /** A file that cannot be read counts as empty. */
    List<String> contents() {
        List<String> contents = new ArrayList<>();
        for (String file : new String[] {ca, cert, key}) {
            try {
                contents.add(file == null ? "" : Files.readString(Path.of(file), StandardCharsets.ISO_8859_1));
            } catch (IOException e) {
                contents.add("");
            }
        }
        return contents;
    }

    SSLContext load() throws SQLException {
        if ((cert == null) != (key == null)) {
            throw Settings.invalid("cert and key need each other");
        }
        String file = ca;
        try {
            if (equals(NONE)) {
                return SSLContext.getDefault();
            }
            TrustManager[] authorities = ca == null ? null : authorities();
            file = cert + " with " + key;
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(cert == null ? null : identity(), authorities, null);
            return context;
        } catch (IOException | GeneralSecurityException e) {
            throw Settings.invalid("cannot load " + file + ": " + e);
        }
    }

    /** For new contents. Java 25 would ignore an incomplete certificate, and keep those before it. */
    SSLContext reload(List<String> contents) throws SQLException {
        for (int i = 0; i < 2; i++) {
            if (contents.get(i).split("-----BEGIN", -1).length != contents.get(i).split("-----END", -1).length) {
                throw Settings.invalid("cannot load " + (i == 0 ? ca : cert) + ": a certificate is incomplete");
            }
        }
        return load();
    }

    private TrustManager[] authorities() throws IOException, GeneralSecurityException {
        KeyStore store = emptyStore();
        for (Certificate certificate : certificates(ca)) {
            store.setCertificateEntry("authority " + store.size(), certificate);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory.getTrustManagers();
    }

    private KeyManager[] identity() throws IOException, GeneralSecurityException {
        Matcher pem = PRIVATE_KEY.matcher(Files.readString(Path.of(key)));
        if (!pem.find()) {
            throw new IOException("the key is not unencrypted PKCS #8; convert it with openssl pkey");
        }
        Certificate[] chain = certificates(cert);
        PrivateKey secret = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm())
                .generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(pem.group(1))));
        KeyStore store = emptyStore();
        store.setKeyEntry("client", secret, new char[0], chain);
        KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        factory.init(store, new char[0]);
        return factory.getKeyManagers();
    }

    private static Certificate[] certificates(String file) throws IOException, GeneralSecurityException {
        try (InputStream in = Files.newInputStream(Path.of(file))) {
            Certificate[] all = CertificateFactory.getInstance("X.509").generateCertificates(in)
                    .toArray(new Certificate[0]);
            if (all.length == 0) {
                throw new IOException("it has no certificate");
            }
            return all;
        }
    }

    private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }
}
