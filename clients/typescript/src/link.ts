import net from "node:net";
import { clearTimeout, setTimeout } from "node:timers"; // under jsdom, the global timers are numbers
import tls from "node:tls";
import { onAbort } from "./deadline";
import { asError, Lost } from "./errors";
import { type Response, ResponseParser } from "./http";
import { lookup } from "./names";
import type { Spool } from "./spool";
import type { Settings } from "./url";

export const SILENCE_MS = 500; // of a node, after which another connection checks that it is alive
const CONNECT_MS = 2000;
const TCP_KEEPALIVE_MS = 1000;
const CANCELED = "the statement was canceled or has timed out";
// With Keep-Alive, the node rolls back when the socket closes.
const POST_HEADERS = "Content-Type: application/json\r\nKeep-Alive: rqlite-session\r\n";

// All sockets read into it, so a large response leaves no buffers for the garbage collector.
const readBuffer = Buffer.allocUnsafe(1 << 16);

export interface Request {
  target: string;
  body?: string; // without one, it is a GET
  key?: string;
  into: Spool;
}

/** Watches a node that has been silent for SILENCE_MS. Returns a function that stops watching. */
export type Watch = (node: string, onSilence: () => void) => () => void;

export class ConnectTimeout extends Error {}

/** A request that waits for its response. */
interface Exchange {
  parser: ResponseParser;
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
  #socket: net.Socket | undefined;
  #isConnected = false; // so the node may have received the request
  #headers = ""; // of every request
  #exchange: Exchange | undefined;
  #silenceTimer: NodeJS.Timeout | undefined; // each request restarts it, which is cheaper than a new one

  constructor(
    private readonly settings: Settings,
    private readonly watch?: Watch,
  ) {}

  /** Sends the request once. Throws Lost if the node may have received it. */
  exchange(node: string, request: Request, signal?: AbortSignal): Promise<Response> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) throw new Error(CANCELED);
      if (/[^!-~]/.test(request.target)) throw new Error("the session's token has invalid characters");
      if (node !== this.node) this.close();
      else if (!this.#socket?.writable) this.#disconnect();
      this.node = node;
      request.into.close();
      const exchange: Exchange = { parser: new ResponseParser(request.into), resolve, reject, cleanups: [] };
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
    const rest = `${target} HTTP/1.1\r\n${this.#headers}${key ? `Idempotency-Key: ${key}\r\n` : ""}`;
    if (body === undefined) return `GET ${rest}\r\n`;
    return `POST ${rest}${POST_HEADERS}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`;
  }

  #connect({ cleanups }: Exchange): net.Socket {
    const { node } = this;
    const { tls: secureContext, headers } = this.settings;
    const colon = node.lastIndexOf(":");
    const [host, port] = [node.slice(0, colon).replace(/[[\]]/g, ""), Number(node.slice(colon + 1))];
    const authority = port === (secureContext ? 443 : 80) ? node.slice(0, colon) : node;
    const fields = Object.entries({ Host: authority, ...headers, Connection: "keep-alive" });
    this.#headers = fields.map(([name, value]) => `${name}: ${value}\r\n`).join("");

    const receive = (length: number, bytes: Buffer) => {
      if (socket === this.#socket) this.#receive(bytes, length);
      return true;
    };
    const onread = { buffer: readBuffer, callback: (length: number) => receive(length, readBuffer) };
    const options = { host, port, autoSelectFamily: true, lookup, onread };
    const socket: net.Socket = secureContext
      ? tls.connect({ ...options, secureContext, servername: net.isIP(host) ? undefined : host })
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

    const limitConnecting = () => {
      if (socket.destroyed) return;
      const expire = () => this.#isConnected || this.#fail(new ConnectTimeout("connecting has timed out"));
      const timer = setTimeout(expire, CONNECT_MS);
      cleanups.push(() => clearTimeout(timer));
    };
    if (net.isIP(host)) limitConnecting();
    else socket.once("lookup", limitConnecting); // the resolver has its own timeout
    this.#socket = socket;
    return socket;
  }

  #beginWatching(): void {
    const onSilence = () => this.#fail(new Error("the node does not respond"));
    if (this.watch) this.#exchange?.cleanups.push(this.watch(this.node, onSilence));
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
    this.#endExchange()?.reject(this.#isConnected ? new Lost(error.message) : error);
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
    socket?.destroy();
  }
}
