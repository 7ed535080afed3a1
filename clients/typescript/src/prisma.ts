import { PrismaLibSql, type Query, type Queryable } from "@prisma/adapter-libsql";
import type { Client, Config } from "./api";
import { PooledClient } from "./client";
import type { OpenTransaction } from "./connection";

/** Prisma's adapter for libSQL on this driver: `new PrismaClient({ adapter: new PrismaRqlite({ url }) })`. */
export class PrismaRqlite extends PrismaLibSql {
  override createClient(config: Config): Client {
    return new ClientForPrisma({ ...config, intMode: config.intMode ?? "auto" });
  }

  override async connect(): ReturnType<PrismaLibSql["connect"]> {
    const adapter = await super.connect();
    const start = adapter.startTransaction.bind(adapter);
    adapter.startTransaction = async (isolationLevel) => bindingIntegers(await start(isolationLevel));
    return bindingIntegers(adapter);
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

class ClientForPrisma extends PooledClient {
  /** Prisma always requests "deferred". With several workers, that fails when a transaction reads before it writes. */
  override transaction(): Promise<OpenTransaction> {
    return super.transaction();
  }
}
