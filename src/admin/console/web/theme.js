// Runs before the first paint, so that the page doesn't flash in the other theme's colours: frame.css goes by data-theme.
(() => {
  const dark = matchMedia("(prefers-color-scheme: dark)");
  const apply = () => {
    let theme = null;
    try {
      theme = localStorage.getItem("rqlite.theme");
    } catch {
      // Storage is switched off: the system's theme it is.
    }
    if (theme !== "light" && theme !== "dark") theme = dark.matches ? "dark" : "light";
    document.documentElement.dataset.theme = theme;
    window.dispatchEvent(new Event("theme"));
  };
  apply();
  dark.addEventListener("change", apply);
})();
