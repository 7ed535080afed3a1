// What prisma.ts needs of this optional peer, so that the driver builds without it.
declare module "@prisma/adapter-libsql" {
  export class PrismaLibSql {
    createClient(config: { url: string }): unknown;
  }
}
