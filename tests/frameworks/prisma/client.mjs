// What `prisma generate` would write. That command needs a newer Node.js than Debian 12 has, and downloads a program;
// `./dev clients rqlitepp-prisma` runs it. generated.json is the object `config` in its output internal/class.ts, and
// has the schema in `inlineSchema`. Generate it again with another version of Prisma.

import { readFileSync } from "node:fs";
import { getPrismaClient } from "@prisma/client/runtime/client";
import * as compiler from "@prisma/client/runtime/query_compiler_fast_bg.sqlite.mjs";
import { wasm } from "@prisma/client/runtime/query_compiler_fast_bg.sqlite.wasm-base64.mjs";

export const PrismaClient = getPrismaClient({
  ...JSON.parse(readFileSync(new URL("generated.json", import.meta.url), "utf8")),
  compilerWasm: {
    getRuntime: async () => compiler,
    getQueryCompilerWasmModule: async () => new WebAssembly.Module(Buffer.from(wasm, "base64")),
    importName: "./query_compiler_fast_bg.js",
  },
});
