// Runs before the first paint, when no module is here yet: the navigation has what this browser's user may see, as far as
// app.js knew it last time, and the title is that of the page in the address.
(() => {
  let known = null;
  try {
    known = localStorage.getItem("rqlite.pages")?.split(" ");
  } catch {
    // Storage is switched off.
  }
  const links = [.../** @type {NodeListOf<HTMLAnchorElement>} */ (document.querySelectorAll("#nav a"))];
  for (const link of links) link.hidden = known ? !known.includes(link.hash.slice(2)) : false;
  for (const link of links.filter((one) => !one.hidden).slice(4)) link.classList.add("folded");
  const wanted = /^#\/?([a-z]+)/.exec(location.hash)?.[1];
  const current = wanted ? links.find((link) => link.hash.slice(2) === wanted) : links.find((link) => !link.hidden);
  current?.setAttribute("aria-current", "page");
  const title = document.querySelector("h1");
  if (title) title.textContent = current?.textContent.trim() ?? "";
})();
