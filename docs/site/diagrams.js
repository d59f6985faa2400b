// Draws the `mermaid` blocks, as GitHub does. The library is large, so only pages with a diagram load it.
/* global document */
{
  const blocks = document.querySelectorAll("pre:has(> code.language-mermaid)");
  for (const block of blocks) {
    block.textContent = block.querySelector("code")?.textContent ?? "";
    block.className = "mermaid";
  }
  if (blocks.length > 0) {
    const library = document.createElement("script");
    library.src = new URL("mermaid.tiny.js", /** @type {HTMLScriptElement} */ (document.currentScript).src).href;
    document.head.append(library);
  }
}
