import { PrismaLibSql, type Query, type Queryable, type Transaction } from "@prisma/adapter-libsql";
import type { Client, Config, TransactionMode } from "./api";
import { PooledClient } from "./client";
import { Turns } from "./prisma_turns";
import { parseScript } from "./statement";
import { parseUrl } from "./url";

type Arguments = ConstructorParameters<typeof PrismaLibSql>;
type Options = Arguments[1] & {
  /** Whether transactions and writes wait for the client's open transaction. The default depends on the URL. */
  takeTurns?: boolean;
};

const MODES = new Map<string | undefined, TransactionMode>([
  ["READ UNCOMMITTED", "read_committed"],
  ["READ COMMITTED", "read_committed"],
  ["REPEATABLE READ", "deferred"],
]);

/** Prisma's adapter for libSQL on this driver: `new PrismaClient({ adapter: new PrismaRqlite({ url }) })`. */
export class PrismaRqlite extends PrismaLibSql {
  readonly #config: Config;
  readonly #options: Options | undefined;
  readonly #turns: Turns | undefined;

  constructor(config: Arguments[0], options?: Options) {
    super(config, options);
    this.#config = { ...config, url: withDefaultMode(config.url) };
    this.#options = options;
    // An invalid URL is reported by connect().
    const takeTurns = options?.takeTurns ?? !/[?&]transaction_mode=read_committed\b/i.test(this.#config.url);
    this.#turns = takeTurns ? new Turns() : undefined;
  }

  override createClient(config: Config): Client {
    return new PooledClient({ ...config, intMode: config.intMode ?? "auto" });
  }

  /** An adapter for libSQL runs one statement or transaction at a time, so each call gets its own. */
  override async connect(): ReturnType<PrismaLibSql["connect"]> {
    const client = this.createClient(this.#config);
    const { transactionMode } = parseUrl(this.#config.url);
    const serializable = transactionMode === "read_committed" ? "write" : undefined;
    const adapterOn = (target: Partial<Client>) => new AdapterFactory(target, this.#options).connect();
    const adapter = await adapterOn(client);
    for (const method of ["queryRaw", "executeRaw"] as const) {
      adapter[method] = async (query) => {
        const end = this.#turns && writes(query) && !this.#turns.isNested() && (await this.#turns.take("write"));
        try {
          return await (await adapterOn(client))[method](query);
        } finally {
          if (end) end();
        }
      };
    }
    const start = async (level: string | undefined, mode: TransactionMode | undefined) => {
      // That adapter always requests "deferred", which fails under load when a transaction reads before it writes.
      const own = await adapterOn({ transaction: () => client.transaction(mode) });
      return bindingIntegers(await own.startTransaction(MODES.has(level) ? undefined : level));
    };
    adapter.startTransaction = async (level) => {
      const mode = level === "SERIALIZABLE" ? serializable : MODES.get(level);
      if (!this.#turns || MODES.has(level)) return start(level, mode);
      const takesLock = transactionMode !== "deferred" && transactionMode !== "concurrent";
      if (takesLock && this.#turns.isNested()) await this.#turns.letOuterEnd();
      if (!this.#turns.isNested()) return inTurn(this.#turns, () => start(level, mode));
      // The outer transaction may hold the write lock, so this one requests it only if it writes.
      return start(level, takesLock ? "deferred" : mode);
    };
    return bindingIntegers(adapter);
  }
}

class AdapterFactory extends PrismaLibSql {
  constructor(
    private readonly client: Partial<Client>,
    options: Arguments[1],
  ) {
    super({ url: "" }, options);
  }

  override createClient(): Partial<Client> {
    return this.client;
  }
}

/** Prisma drops no locking clause, so edition 2 gives it READ COMMITTED. */
function withDefaultMode(url: string): string {
  const options = new URLSearchParams(/\?.*/s.exec(String(url).trim())?.[0]);
  if (options.get("edition") !== "2" || options.has("transaction_mode")) return url;
  return `${String(url).trim()}&transaction_mode=read_committed`;
}

/** SQL that cannot be parsed fails without effect, and that error must pass through Prisma's adapter. */
function writes({ sql }: Query): boolean {
  try {
    return !parseScript(sql).every(({ onlyReads }) => onlyReads);
  } catch {
    return false;
  }
}

async function inTurn(turns: Turns, start: () => Promise<Transaction>): Promise<Transaction> {
  const end = await turns.take("transaction");
  try {
    const transaction = await start();
    for (const method of ["commit", "rollback"] as const) {
      const run = transaction[method].bind(transaction);
      transaction[method] = () => run().finally(end);
    }
    return transaction;
  } catch (error) {
    end();
    throw error;
  }
}

/** A number is bound as REAL. `increment: 1` would then round a BigInt field, and `divide: 2` store 3.5 in an Int. */
function bindingIntegers<T extends Queryable>(queryable: T): T {
  for (const method of ["queryRaw", "executeRaw"] as const) {
    const run = queryable[method].bind(queryable);
    queryable[method] = (query) => run({ ...query, args: typedArguments(query) });
  }
  return queryable;
}

function typedArguments({ args, argTypes }: Query): unknown[] {
  return args.map((value, i) => {
    const isInteger = ["int", "bigint"].includes(argTypes[i]?.scalarType ?? "") && Number.isSafeInteger(value);
    return isInteger ? BigInt(value as number) : value;
  });
}
