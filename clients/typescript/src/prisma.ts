import { PrismaLibSql } from "@prisma/adapter-libsql";
import type { Client, Config } from "./api";
import { PooledClient } from "./client";
import type { OpenTransaction } from "./connection";

/** Prisma's adapter for libSQL on this driver: `new PrismaClient({ adapter: new PrismaRqlite({ url }) })`. */
export class PrismaRqlite extends PrismaLibSql {
  override createClient(config: Config): Client {
    return new ClientForPrisma({ ...config, intMode: config.intMode ?? "auto" });
  }
}

class ClientForPrisma extends PooledClient {
  /** Prisma always requests "deferred". With several workers, that fails when a transaction reads before it writes. */
  override transaction(): Promise<OpenTransaction> {
    return super.transaction();
  }
}
