#!/usr/bin/env bash
# Makes src/admin/console/web/vendor/ anew: CodeMirror and uPlot, one file each, from the versions that package-lock.json pins,
# and the licences of all that is in them. Needs node and npm; its output is checked in, so that building doesn't.
# A new version: change package.json, then `npm install --package-lock-only` in this directory, then this script.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
vendor=$here/../../src/admin/console/web/vendor
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cp "$here"/{package.json,package-lock.json,codemirror.js,uplot.js} "$work"
cd "$work"
npm ci --ignore-scripts --no-audit --no-fund --silent
mkdir -p "$vendor"
for name in codemirror uplot; do
  npx esbuild "$name.js" --bundle --minify --format=esm --target=es2022 --legal-comments=none \
    --banner:js="// Made by tools/console/bundle.sh; licences: LICENSES.txt" --log-level=warning --metafile="$name.json" \
    --outfile="$vendor/$name.js"
done
cp node_modules/uplot/dist/uPlot.min.css "$vendor/uplot.css"
node - > "$vendor/LICENSES.txt" << 'END'
const fs = require("fs");
const packages = new Set();
for (const name of ["codemirror", "uplot"]) {
  for (const file of Object.keys(JSON.parse(fs.readFileSync(`${name}.json`)).inputs)) {
    const found = file.match(/^node_modules\/((?:@[^/]+\/)?[^/]+)/);
    if (found) packages.add(found[1]);
  }
}
for (const name of [...packages].sort()) {
  const folder = `node_modules/${name}`;
  const { version } = JSON.parse(fs.readFileSync(`${folder}/package.json`));
  const licence = fs.readdirSync(folder).find((file) => /^licen[cs]e/i.test(file));
  if (!licence) throw new Error(`${name} has no licence file`);
  console.log(`==== ${name} ${version} ====\n\n${fs.readFileSync(`${folder}/${licence}`, "utf8").trim()}\n`);
}
END
for file in "$vendor"/*; do printf '%7d bytes compressed  %s\n' "$(gzip -9c "$file" | wc -c)" "$(basename "$file")"; done
