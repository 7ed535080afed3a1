import net from "node:net";
import { clearTimeout, setTimeout } from "node:timers"; // under jsdom, the global timers are numbers
import tls from "node:tls";
import { onAbort } from "./deadline";
import { asError, Lost } from "./errors";
import { type Response, ResponseParser } from "./http";
import { lookup, partsOf } from "./names";
import { Spool } from "./spool";
import { contextFor } from "./tls";
import type { Settings } from "./url";

export const PROBE_MS = 1000;
export const CONNECT_MS = 2000;
export const IDLE_MS = 2000; // of a connection, after which it is greeted before it gets a request
// Any response to it shows that a connection works.
const GREETING = "/db/query?level=none&q=VALUES(0)";
const WRITE_BYTES_MAX = 1 << 16; // of a large request, so that its progress is visible
const TCP_KEEPALIVE_MS = 1000;
const CANCELED = "the statement was canceled or has timed out";
// The node rolls back when the socket closes, unless a proxy has removed or changed one of the first two.
const OWN_CONNECTION = "Keep-Alive: rqlite-session\r\nConnection: keep-alive, rqlite\r\nX-Rqlite-Hop: 1\r\n";

// All sockets read into it, so a large response leaves no buffers for the garbage collector.
const readBuffer = Buffer.allocUnsafe(1 << 16);

export interface Request {
  target: string;
  body?: string; // without one, it is a GET
  key?: string; // only outside of a transaction
  limitMs?: number; // of a greeting
  connectMs?: number;
  into: Spool;
}

/** Of one address. */
export interface Watcher {
  responded: number;
  readonly silenceMs: number;
  /** For a request that has made no progress for that time. Returns a function that stops watching. */
  watch(settings: Settings, link: Link, target: string, fail: (error: Error) => void): () => void;
}

export class ConnectTimeout extends Error {}

/** A request that waits for its response. */
interface Exchange {
  parser: ResponseParser;
  request: Request;
  stopWatching?: () => void;
  resolve: (response: Response) => void;
  reject: (error: Error) => void;
  cleanups: (() => void)[];
}

/**
 * The HTTP connection of one session, for one request at a time. While it is idle, it does not keep the process alive.
 * It uses a socket directly, because node:http costs more than all the rest of a short statement.
 */
export class Link {
  node = ""; // empty: it is closed
  pinned = false; // a transaction uses it, so it does not follow the leader
  #used = 0; // the time of its latest response
  #watcher: Watcher | undefined; // of the node
  #socket: net.Socket | undefined;
  #isConnected = false; // so the node may have received the request
  #hasUnsent = false;
  #headers = ""; // of every request
  #exchange: Exchange | undefined;
  #silenceTimer: NodeJS.Timeout | undefined; // each request restarts it, which is cheaper than a new one
  #silenceMs = 0; // of that timer

  constructor(
    private readonly settings: Settings,
    private readonly watcherOf?: (settings: Settings, node: string) => Watcher,
  ) {}

  /** As in tcp.ts. */
  get ports(): string {
    return `${this.#socket?.localPort} ${this.#socket?.remotePort}`;
  }

  leadsTo(node: string): boolean {
    return node === this.node && this.#socket?.writable === true;
  }

  /** Makes sure before a statement that an idle connection works. It returns no promise if that is known. */
  greet(node: string, signal?: AbortSignal): Promise<Response> | undefined {
    if (performance.now() - this.#used <= IDLE_MS || !this.leadsTo(node)) return undefined;
    const request = { target: this.settings.prefix + GREETING, into: new Spool(), limitMs: PROBE_MS };
    return this.exchange(node, request, signal);
  }

  /** Sends the request once. Throws Lost if the node may have received it. */
  exchange(node: string, request: Request, signal?: AbortSignal): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) throw new Error(CANCELED);
      if (/[^!-~]/.test(request.target)) throw new Error("the session's token has invalid characters");
      if (node !== this.node) this.close();
      else if (!this.#socket?.writable) this.#disconnect();
      this.node = node;
      request.into.close();
      const exchange: Exchange = { parser: new ResponseParser(request.into), request, resolve, reject, cleanups: [] };
      if (request.limitMs) this.#limit(exchange);
      const socket = this.#socket?.ref() ?? this.#connect(exchange);
      this.#exchange = exchange;
      this.#noteProgress();
      if (signal) exchange.cleanups.push(onAbort(signal, () => this.#fail(new Error(CANCELED))));
      // The socket keeps it until it is connected. A request interceptor may connect only afterward.
      const text = this.#format(request);
      if (text.length > WRITE_BYTES_MAX) this.#writeInPieces(socket, Buffer.from(text));
      else socket.write(text);
    });
  }

  close(): void {
    this.#fail(new Error("the connection was closed"));
  }

  #format({ target, body, key }: Request): string {
    const rest = `${target} HTTP/1.1\r\n${this.#headers}`;
    if (body === undefined) return `GET ${rest}\r\n`;
    const headers = `${key ? `Idempotency-Key: ${key}\r\n` : OWN_CONNECTION}Content-Type: application/json\r\n`;
    return `POST ${rest}${headers}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;
  }

  #writeInPieces(socket: net.Socket, bytes: Buffer): void {
    this.#hasUnsent = true;
    socket.write(bytes.subarray(0, WRITE_BYTES_MAX), (error) => {
      if (error || socket !== this.#socket) return;
      this.#noteProgress();
      if (bytes.length > WRITE_BYTES_MAX) this.#writeInPieces(socket, bytes.subarray(WRITE_BYTES_MAX));
      else this.#hasUnsent = false;
    });
  }

  #connect(exchange: Exchange): net.Socket {
    const { listed, host: name, port, address: host = name } = partsOf(this.node);
    const secureContext = this.settings.tls && contextFor(this.settings.tls);
    const authority = port === (secureContext ? 443 : 80) ? listed.replace(/:\d+$/, "") : listed;
    const fields = Object.entries({ Host: authority, ...this.settings.headers });
    this.#headers = fields.map(([field, value]) => `${field}: ${value}\r\n`).join("");

    // Bun passes a buffer of its own.
    const receive = (length: number, bytes: Uint8Array) => {
      if (socket === this.#socket) this.#receive(bytes as Buffer, length);
      return true;
    };
    const onread = { buffer: readBuffer, callback: receive };
    const options = { host, port, autoSelectFamily: true, lookup, onread };
    const socket: net.Socket = secureContext
      ? tls.connect({ ...options, secureContext, servername: net.isIP(name) ? undefined : name })
      : net.connect(options);
    const on = <T>(event: string, listener: (argument: T) => void) =>
      socket.on(event, (argument) => socket === this.#socket && listener(argument));
    on("data", (bytes: Buffer) => receive(bytes.length, bytes)); // where onread is not implemented
    on("error", (error) => this.#lose(asError(error)));
    on("end", () => (this.#exchange?.parser.endsWithConnection ? this.#complete() : this.#lose()));
    on("close", () => this.#lose());
    on(secureContext ? "secureConnect" : "connect", () => {
      this.#isConnected = true;
      socket.setNoDelay(true).setKeepAlive(true, TCP_KEEPALIVE_MS);
      this.#noteProgress();
    });

    if (net.isIP(host)) this.#limit(exchange);
    else socket.once("lookup", () => socket.destroyed || this.#limit(exchange)); // the resolver has its own timeout
    this.#watcher = this.watcherOf?.(this.settings, this.node);
    this.#socket = socket;
    return socket;
  }

  #limit({ request: { limitMs, connectMs = CONNECT_MS }, cleanups }: Exchange): void {
    const expire = () => (this.#isConnected && !limitMs) || this.#fail(new ConnectTimeout("connecting has timed out"));
    const timer = setTimeout(expire, limitMs ?? connectMs);
    cleanups.push(() => clearTimeout(timer));
  }

  /** The request's silence begins again. */
  #noteProgress(): void {
    this.#exchange?.stopWatching?.();
    const ms = this.#isConnected ? this.#watcher?.silenceMs : undefined;
    if (!ms) return;
    if (ms !== this.#silenceMs) clearTimeout(this.#silenceTimer);
    const kept = ms === this.#silenceMs ? this.#silenceTimer?.refresh() : undefined;
    this.#silenceTimer = kept ?? setTimeout(() => this.#beginWatching(), ms).unref();
    this.#silenceMs = ms;
  }

  #beginWatching(): void {
    const exchange = this.#exchange;
    if (!exchange || exchange.request.limitMs) return;
    exchange.stopWatching = this.#watcher?.watch(this.settings, this, exchange.request.target, (e) => this.#fail(e));
  }

  #receive(bytes: Buffer, length: number): void {
    try {
      if (!this.#exchange)
        this.#disconnect(); // for example after a proxy's 408 on an idle connection
      else if (this.#exchange.parser.feed(bytes, length)) this.#complete();
      else this.#noteProgress();
    } catch (error) {
      this.#fail(asError(error));
    }
  }

  #complete(): void {
    const exchange = this.#endExchange();
    if (!exchange) return;
    const { parser } = exchange;
    const wasRefusedEarly = parser.status !== 200 && (this.#hasUnsent || this.#socket?.writableNeedDrain);
    this.#used = performance.now();
    if (parser.status === 200 && this.#watcher) this.#watcher.responded = this.#used;
    if (parser.keepsAlive && !wasRefusedEarly) this.#socket?.unref();
    else this.#disconnect();
    exchange.resolve(parser);
  }

  /** The end of an idle connection is no failure: the next request opens another to the same node. */
  #lose(error?: Error): void {
    if (this.#exchange) this.#fail(error ?? new Error("the connection was closed before the response was complete"));
    else this.#disconnect();
  }

  #fail(error: Error): void {
    const exchange = this.#endExchange();
    const mayHaveArrived = this.#isConnected && !exchange?.request.limitMs;
    exchange?.reject(mayHaveArrived && !(error instanceof Lost) ? new Lost(error.message) : error);
    this.#disconnect(); // the node then withdraws a write that still waits
    this.node = "";
    this.pinned = false;
  }

  #endExchange(): Exchange | undefined {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    exchange?.stopWatching?.();
    if (exchange) for (const cleanup of exchange.cleanups) cleanup();
    return exchange;
  }

  #disconnect(): void {
    const socket = this.#socket;
    clearTimeout(this.#silenceTimer);
    this.#socket = this.#silenceTimer = undefined;
    this.#isConnected = this.#hasUnsent = false;
    socket?.destroy();
  }
}
