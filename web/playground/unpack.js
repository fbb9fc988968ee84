// Starts the single-file playground, in which web/assemble has compressed the page and the engine.

/**
 * Decodes an embedded file. Seven characters stand for six bytes.
 * @param {string} id
 */
function embeddedFile(id) {
  const script = /** @type {HTMLScriptElement} */ (document.getElementById(id));
  const text = script.text;

  const digits = new Uint8Array(128);
  for (let code = 1, digit = 0; code < 128; code++) {
    if ((code < 7 || code > 15) && code !== 27 && code !== 60) digits[code] = digit++;
  }

  const output = new DataView(new ArrayBuffer((text.length / 7) * 6));
  for (let from = 0, to = 0; from < text.length; to += 6) {
    let value = 0;
    for (const end = from + 7; from < end; from++) value = value * 116 + digits[text.charCodeAt(from)];
    output.setUint16(to, value / 2 ** 32);
    output.setUint32(to + 2, value);
  }
  return new Uint8Array(output.buffer, 0, Number(script.dataset.length));
}

async function unpack() {
  const stream = new Blob([embeddedFile("page")]).stream();
  const html = await new Response(stream.pipeThrough(new DecompressionStream("gzip"))).text();
  Object.assign(window, { embeddedEngine: embeddedFile("module") });

  document.open();
  document.write(html);
  document.close();
}

unpack().catch((error) => {
  document.body.textContent = `This browser cannot run the simulator: ${error.message}. Use one from 2023 or later.`;
});
