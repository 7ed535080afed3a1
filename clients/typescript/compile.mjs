// Compiles the driver. It needs only Node.js, because npm runs it on the user's machine to install from a git URL.
// usage: node compile.mjs NODE_MODULES OUTPUT, where the first directory has typescript, esbuild and @types/node.

import { spawnSync } from "node:child_process";
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

if (process.argv.length !== 4) {
  console.error("usage: node compile.mjs NODE_MODULES OUTPUT");
  process.exit(2);
}
const [modules, output] = process.argv.slice(2).map((path) => resolve(path));
const here = fileURLToPath(new URL(".", import.meta.url));

const options = ["--project", here, "--typeRoots", join(modules, "@types"), "--outDir", output];
const tsc = spawnSync(process.execPath, [join(modules, "typescript/lib/tsc.js"), ...options], { stdio: [0, 2, 2] });
if (tsc.status !== 0) process.exit(1);

// For bundlers, whose ES modules cannot call require().
const entries = ["index", "prisma"];
createRequire(import.meta.url)(join(modules, "esbuild")).buildSync({
  absWorkingDir: here,
  entryPoints: entries.map((entry) => `src/${entry}.ts`),
  bundle: true,
  splitting: true,
  format: "esm",
  platform: "node",
  packages: "external",
  target: "node18",
  outExtension: { ".js": ".mjs" },
  outdir: join(output, "esm"),
});
// As in Node.js, where the default import of a CommonJS module is the whole module.
for (const entry of entries) {
  appendFileSync(join(output, `esm/${entry}.mjs`), `export * as default from "./${entry}.mjs";\n`);
}
