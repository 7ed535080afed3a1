// What src/admin/console/web/vendor/uplot.js holds.
export { default } from "uplot";
