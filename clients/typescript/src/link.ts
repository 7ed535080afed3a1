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

export const SILENCE_MS = 500; // of a node, after which another connection checks that it is alive
export const PROBE_MS = 1000;
export const CONNECT_MS = 2000;
export const IDLE_MS = 2000; // of a connection, after which it is greeted again before it gets a request
// Its response shows that a connection works, and names the node at its other end.
export const GREETING = "/db/query?level=none&q=VALUES(0)";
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
  limitMs?: number; // of a greeting, including the connecting
  into: Spool;
}

/** Watches a link that has been silent for SILENCE_MS. Returns a function that stops watching. */
export type Watch = (link: Link, onSilence: (why: string) => void) => () => void;

export class ConnectTimeout extends Error {}

/** A request that waits for its response. */
interface Exchange {
  parser: ResponseParser;
  limitMs: number | undefined;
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
  servedBy = ""; // the node at its other end; empty: unknown
  used = 0; // when its latest statement began
  #socket: net.Socket | undefined;
  #isConnected = false; // so the node may have received the request
  #headers = ""; // of every request
  #exchange: Exchange | undefined;
  #silenceTimer: NodeJS.Timeout | undefined; // each request restarts it, which is cheaper than a new one

  constructor(
    private readonly settings: Settings,
    private readonly watch?: Watch,
  ) {}

  /** As in tcp.ts. */
  get ports(): string {
    return `${this.#socket?.localPort} ${this.#socket?.remotePort}`;
  }

  leadsTo(node: string): boolean {
    return node === this.node && this.#socket?.writable === true;
  }

  /** Makes sure before a statement that the connection works. It returns no promise if that is known. */
  greet(node: string, connectMs: number, signal?: AbortSignal): Promise<void> | undefined {
    const [isOpen, previous] = [this.leadsTo(node), this.used];
    this.used = performance.now();
    if (isOpen && this.used - previous <= IDLE_MS) return undefined;
    const request = {
      target: this.settings.prefix + GREETING,
      into: new Spool(),
      limitMs: isOpen ? PROBE_MS : connectMs,
    };
    return this.exchange(node, request, signal).then(({ servedBy }) => {
      if (this.leadsTo(node)) this.servedBy = servedBy;
    });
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
      const { limitMs } = request;
      const exchange: Exchange = { parser: new ResponseParser(request.into), limitMs, resolve, reject, cleanups: [] };
      if (this.#socket && limitMs) this.#limit(exchange);
      const socket = this.#socket?.ref() ?? this.#connect(exchange);
      this.#exchange = exchange;
      this.#silenceTimer?.refresh();
      if (signal) exchange.cleanups.push(onAbort(signal, () => this.#fail(new Error(CANCELED))));
      // The socket keeps it until it is connected. A request interceptor may connect only afterward.
      socket.write(this.#format(request));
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
      if (this.watch) this.#silenceTimer = setTimeout(() => this.#beginWatching(), SILENCE_MS).unref();
    });

    if (net.isIP(host)) this.#limit(exchange);
    else socket.once("lookup", () => socket.destroyed || this.#limit(exchange)); // the resolver has its own timeout
    this.#socket = socket;
    return socket;
  }

  #limit({ limitMs, cleanups }: Exchange): void {
    const expire = () => (this.#isConnected && !limitMs) || this.#fail(new ConnectTimeout("connecting has timed out"));
    const timer = setTimeout(expire, limitMs ?? CONNECT_MS);
    cleanups.push(() => clearTimeout(timer));
  }

  #beginWatching(): void {
    if (!this.watch || !this.#exchange || this.#exchange.limitMs) return;
    this.#exchange.cleanups.push(this.watch(this, (why) => this.#fail(new Error(why))));
  }

  #receive(bytes: Buffer, length: number): void {
    try {
      if (!this.#exchange)
        this.#disconnect(); // for example after a proxy's 408 on an idle connection
      else if (this.#exchange.parser.feed(bytes, length)) this.#complete();
    } catch (error) {
      this.#fail(asError(error));
    }
  }

  #complete(): void {
    const exchange = this.#endExchange();
    if (!exchange) return;
    const { parser } = exchange;
    const wasRefusedEarly = parser.status !== 200 && this.#socket?.writableNeedDrain; // nobody may read the rest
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
    exchange?.reject(this.#isConnected && !exchange.limitMs ? new Lost(error.message) : error);
    this.#disconnect(); // the node then withdraws a write that still waits
    this.node = "";
    this.pinned = false;
  }

  #endExchange(): Exchange | undefined {
    const exchange = this.#exchange;
    this.#exchange = undefined;
    if (exchange) for (const cleanup of exchange.cleanups) cleanup();
    return exchange;
  }

  #disconnect(): void {
    const socket = this.#socket;
    clearTimeout(this.#silenceTimer);
    this.#socket = this.#silenceTimer = undefined;
    this.#isConnected = false;
    this.servedBy = "";
    socket?.destroy();
  }
}
