export default {
  dialect: "turso",
  schema: "drizzle_schema.mjs",
  out: "migrations",
  dbCredentials: { url: process.env.DATABASE_URL?.split(",")[0] },
};
