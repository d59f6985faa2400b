// Applies the chosen theme before the first paint. Without a choice, the style sheet follows the system.

{
  const root = document.documentElement;
  /** Browsers can refuse storage. The choice then lasts for one page. */
  const remember = (/** @type {() => void} */ access) => {
    try {
      access();
    } catch {
      // Nothing is stored.
    }
  };
  remember(() => (root.dataset.theme = localStorage.getItem("theme") ?? ""));

  addEventListener("DOMContentLoaded", () => {
    const button = document.getElementById("theme");
    if (!button) return;
    button.hidden = false;
    button.addEventListener("click", () => {
      const isDark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
      const theme = isDark ? "light" : "dark";
      root.dataset.theme = theme;
      remember(() => localStorage.setItem("theme", theme));
    });
  });
}
