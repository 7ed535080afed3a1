import assert from "node:assert/strict";
import { betterAuth } from "better-auth";
import { getMigrations } from "better-auth/db/migration";
import { organization } from "better-auth/plugins/organization";
import { db } from "./example.mjs";

const options = {
  database: { db, type: "sqlite", transaction: true },
  baseURL: "http://localhost",
  secret: "the secret of this test, 0123456789 ABCDEFGHIJKLMNOPQRSTUVWXYZ",
  // Hashing would take most of the test's time.
  emailAndPassword: {
    enabled: true,
    password: { hash: async (text) => text, verify: async ({ hash, password }) => hash === password },
  },
  plugins: [organization()],
};
let auth;

export async function prepare() {
  await (await getMigrations({ ...options, plugins: [] })).runMigrations();
  await (await getMigrations(options)).runMigrations();
  const { toBeCreated, toBeAdded } = await getMigrations(options);
  assert.deepEqual([...toBeCreated, ...toBeAdded], []);
}

export async function write(tag) {
  auth ??= betterAuth(options);
  const body = { name: tag, email: `${tag}@example.com`, password: "long enough" };
  const { user } = await auth.api.signUpEmail({ body });
  const login = await auth.api.signInEmail({ body, returnHeaders: true });
  const headers = new Headers({ cookie: login.headers.get("set-cookie").split(";")[0] });
  assert.deepEqual((await auth.api.getSession({ headers })).user, user);
  await auth.api.createOrganization({ headers, body: { name: tag, slug: tag } });
}

export async function stored() {
  const members = await db.selectFrom("member").selectAll().execute();
  return { rows: await db.selectFrom("user").select("name as tag").execute(), count: members.length };
}
