// What prisma.ts needs of this optional peer, so that the driver builds without it.
declare module "@prisma/adapter-libsql" {
  interface Query {
    sql: string;
    args: unknown[];
    argTypes: { scalarType: string }[];
  }

  interface Queryable {
    queryRaw(query: Query): Promise<unknown>;
    executeRaw(query: Query): Promise<unknown>;
  }

  interface Transaction extends Queryable {
    commit(): Promise<void>;
    rollback(): Promise<void>;
  }

  export class PrismaLibSql {
    constructor(config: { url: string }, options?: { timestampFormat?: string });
    connect(): Promise<Queryable & { startTransaction(isolationLevel?: string): Promise<Transaction> }>;
    createClient(config: { url: string }): unknown;
  }
}
