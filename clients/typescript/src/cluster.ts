import { type Deadline, untilAborted } from "./deadline";
import {
  asError,
  GaveUp,
  INTERRUPTED,
  Lost,
  RqliteError,
  StaleToken,
  UNAVAILABLE,
  Unclaimed,
  WrongEdition,
} from "./errors";
import type { Response } from "./http";
import { CONNECT_MS, ConnectTimeout, type Link, type Request } from "./link";
import { Choice, Prober } from "./probes";
import type { Settings } from "./url";

const STATUS_CODES: Record<number, string> = { 404: UNAVAILABLE, 413: "SQLITE_TOOBIG" };
// After a failure, the only address may lead to the silent node again, and to another at the next attempt.
const QUICK_ATTEMPTS = 6;
const QUICK_CONNECT_MS = 400;

/** Sends a request to some node of the list, until one has taken it. */
export class Cluster {
  readonly choice: Choice;

  constructor(private readonly settings: Settings) {
    this.choice = Choice.of(settings);
  }

  /** After any error but Lost, the request has not run, unless the deadline has ended in doubt. */
  async send(deadline: Deadline, link: Link, request: Request): Promise<void> {
    const failures = new Map<string, string>();
    const untrusted = new Set<string>();
    for (;;) {
      const node = await this.#choose(link, deadline.signal);
      if (!node || deadline.signal?.aborted) throw new GaveUp("interrupted before a node was reached", INTERRUPTED);
      deadline.node = node;
      const isQuick = deadline.failures > 0 && deadline.failures <= QUICK_ATTEMPTS && this.choice.nodes.length === 1;
      request.connectMs = isQuick ? QUICK_CONNECT_MS : CONNECT_MS;
      const exchange = () => link.exchange(node, request, deadline.signal);
      const greeted = link.greet(node, deadline.signal);
      const response = await (greeted ? greeted.then(exchange) : exchange()).catch(asError);
      if (!(response instanceof Error) && response.status === 200) return;
      const error = response instanceof Error ? response : failureOf(request, response, deadline);
      if (error instanceof RqliteError) throw error;
      const isOnlyBusy =
        response instanceof Error
          ? error instanceof ConnectTimeout && !isQuick && Prober.of(this.settings, node).isOnlyBusy
          : response.isBusy;
      if (response instanceof Error && !isOnlyBusy) deadline.failures++;
      if (!deadline.signal?.aborted && !isOnlyBusy) this.leave(node, link);
      if (error instanceof Unclaimed) {
        deadline.pauseMs = 0; // the other nodes need none
        throw error;
      }
      if (error instanceof Lost) throw new Lost(`${node}: ${error.message}`);

      const { code = "" } = error as NodeJS.ErrnoException;
      const advice = certificateAdvice(code);
      failures.set(node, `${node}: ${error.message || code}${advice}`);
      if (advice) untrusted.add(node);
      const summary = [...failures.values()].sort().join("; ");
      if (untrusted.size >= this.choice.nodes.length) throw new RqliteError(summary, UNAVAILABLE);
      await deadline.wait(summary);
    }
  }

  leave(node: string, link: Link): void {
    link.pinned = false;
    this.choice.leave(node);
  }

  async #choose(link: Link, signal: AbortSignal | undefined): Promise<string | undefined> {
    if (link.pinned) return link.node;
    return this.choice.chosen || untilAborted(signal, this.choice.choose(this.settings));
  }
}

/** Returns an RqliteError for the application, Lost, or another error if the request can be sent again. */
function failureOf(request: Request, { status, cause, effect }: Response, deadline: Deadline): Error {
  const text = request.into.read(0, 500).toString().trim() || `status ${status}`;
  const isTransient = (status >= 500 && status !== 501) || status === 408 || status === 429;
  // A proxy can send any status after the node has run the request. A rejection counts when it is repeated.
  if (effect !== "none" && !isTransient) deadline.rejections++;
  if (effect !== "none" && (isTransient || !deadline.endedInDoubt)) return new Lost(text);
  if (cause === "stale") return new StaleToken(text, "SQLITE_ERROR");
  if (cause === "locked") return new RqliteError(text, "SQLITE_BUSY");
  if (isTransient) return new Error(text);
  if (status === 412 && request.target.includes("&edition=")) return new WrongEdition(text, UNAVAILABLE);
  if (status !== 401) return new RqliteError(text, STATUS_CODES[status] ?? "SQLITE_ERROR");
  return new RqliteError(
    cause === "token-expired"
      ? "unauthorized: the token has expired; an administrator can create a new one"
      : "unauthorized: check the user, the password and the user's permissions for this database",
    "SQLITE_AUTH",
  );
}

function certificateAdvice(code: string): string {
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return " (use a host name that the certificate lists)";
  return /SELF_SIGNED|^UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code)
    ? " (the option ca names a certificate authority)"
    : "";
}
