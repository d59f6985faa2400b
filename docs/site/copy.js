// Makes the copy button of a `console` block copy only the commands, without prompts and output.
/* global document, Element */
{
  /** @param {string} session */
  const commands = (session) => {
    const lines = [];
    let continues = false;
    for (const line of session.split("\n")) {
      if (!continues && !line.startsWith("$ ")) continue;
      lines.push(continues ? line : line.slice(2));
      continues = /(\\|\||&&)$/.test(line);
    }
    return lines.join("\n");
  };

  // This listener runs before that of mdBook, which causes the event `copy`.
  document.addEventListener(
    "click",
    ({ target }) => {
      const button = target instanceof Element ? target.closest(".clip-button") : null;
      const session = button?.closest("pre")?.querySelector("code.language-console")?.textContent;
      if (!session) return;
      /** @param {ClipboardEvent} event */
      const replace = (event) => {
        event.clipboardData?.setData("text/plain", commands(session));
        event.preventDefault();
      };
      document.addEventListener("copy", replace, { once: true });
    },
    { capture: true },
  );
}
