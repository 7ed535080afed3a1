// The TLS settings for a new connection. They follow the files of the URL.

import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContext } from "node:tls";
import { asError, RqliteError } from "./errors";

export type TlsFiles = [ca?: string, cert?: string, key?: string];

const loaded = new Map<string, { contents: string; context: SecureContext; failure?: string }>();

/** Files that cannot be loaded are an error only if this thread has never loaded them. */
export function contextFor(files: TlsFiles): SecureContext {
  const [ca, cert, key] = files;
  const id = JSON.stringify(files);
  let latest = loaded.get(id);
  try {
    const pem = {
      ca: readPem(ca, "CERTIFICATE"),
      cert: readPem(cert, "CERTIFICATE"),
      key: readPem(key || cert, "PRIVATE KEY"),
    };
    const contents = Object.values(pem).join();
    if (latest?.contents !== contents) latest = { contents, context: createSecureContext(pem) };
    loaded.set(id, { contents, context: latest.context });
  } catch (error) {
    const failure = error instanceof RqliteError ? error : cannotLoad(`${cert} with ${key || cert}`, error);
    if (!latest) throw failure;
    if (latest.failure !== failure.message) {
      latest.failure = failure.message;
      process.emitWarning(`rqlitepp: ${failure.message}; the earlier contents stay in use`);
    }
  }
  return latest.context;
}

function readPem(path: string | undefined, label: string): string | undefined {
  if (!path) return undefined;
  try {
    const text = readFileSync(path, "utf8");
    if (text.includes(`${label}-----`) && text.split("-----BEGIN").length === text.split("-----END").length)
      return text;
  } catch (error) {
    throw cannotLoad(path, error);
  }
  throw cannotLoad(path, new Error(`it has no ${label.toLowerCase()} in PEM format`));
}

function cannotLoad(what: string, error: unknown): RqliteError {
  return new RqliteError(`cannot load ${what}: ${asError(error).message}`, "URL_INVALID");
}
