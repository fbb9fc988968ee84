// The client for the WebAssembly engine, which handles JSON requests. The engine runs in a worker
// to keep the page responsive, and falls back to the main thread if workers are unavailable.

// The request timeout. Simulating a 200-node cluster takes a few seconds, but can take several
// times longer on a slow machine.
const TIMEOUT_MS = 30_000;
// The delay before the busy indicator appears.
const BUSY_DELAY_MS = 1_500;

// Instantiates the module and returns a function that takes a request and returns the JSON reply.
// The source of `engineOf` is copied into the worker, so it must not refer to any outer variables.
async function engineOf(module) {
  const { exports } = await WebAssembly.instantiate(module, {});
  const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
  return (request) => {
    const read = (at, length) => decoder.decode(new Uint8Array(exports.memory.buffer, at, length));
    const text = encoder.encode(JSON.stringify(request));
    const room = exports.room(text.length);
    new Uint8Array(exports.memory.buffer, room, text.length).set(text);
    try {
      const length = exports.answer();
      return read(exports.reply(), length);
    } catch (error) {
      const length = exports.complaint_length();
      throw length ? new Error(read(exports.complaint(), length)) : error;
    }
  };
}

const WORKER_SOURCE = `${engineOf}
let engine;
onmessage = async ({ data: { module, question } }) => {
  if (module) return void (engine = engineOf(module));
  try {
    postMessage({ reply: (await engine)(question) });
  } catch (error) {
    postMessage({ error: error.message });
  }
};`;

const failed = (message, hint) => ({ mistakes: [{ message, hint, label: "", from: 0, to: 0, unanswered: true }] });

// Returns the engine's reply, or throws a `RequestFailure` if there is none. The action queue and the
// opening of a link report that failure, and offer to retry.
async function askEngine(request) {
  const reply = await ENGINE.ask(request);
  RequestFailure.check(reply.mistakes);
  return reply;
}

class Engine {
  constructor(module) {
    this.module = module;
    this.last = Promise.resolve();
    this.start();
  }

  start() {
    this.worker = null;
    try {
      const address = URL.createObjectURL(new Blob([WORKER_SOURCE], { type: "text/javascript" }));
      this.worker = new Worker(address);
      this.worker.postMessage({ module: this.module });
    } catch {
      this.inPage = engineOf(this.module);
    }
  }

  showBusy(isBusy) {
    $("computing").hidden = !isBusy;
  }

  // Queues a request and returns a promise for its reply.
  ask(request) {
    const reply = this.last.then(() => this.answer(request));
    this.last = reply;
    return reply;
  }

  async answer(request) {
    try {
      return JSON.parse(await (this.worker ? this.askWorker(request) : (await this.inPage)(request)));
    } catch (error) {
      this.worker?.terminate();
      this.start();
      if (error.seconds)
        return failed(
          `the simulation was stopped after ${error.seconds} seconds`,
          "save the scenario and run it with `sim run`",
        );
      return failed(`the simulator crashed: ${error.message}`, "save the scenario and try `sim run`");
    }
  }

  askWorker(request) {
    return new Promise((resolve, reject) => {
      const began = performance.now();
      this.cancel = () => {
        clearTimeout(timer);
        this.showBusy(false);
        reject(Object.assign(new Error(), { seconds: Math.round((performance.now() - began) / 1000) }));
      };
      const timer = setTimeout(this.cancel, TIMEOUT_MS);
      const busyTimer = setTimeout(() => this.showBusy(true), BUSY_DELAY_MS);
      const end = (finish) => (event) => {
        clearTimeout(timer);
        clearTimeout(busyTimer);
        this.showBusy(false);
        finish(event);
      };
      this.worker.onmessage = end(({ data: { reply, error } }) =>
        reply === undefined ? reject(new Error(error)) : resolve(reply),
      );
      this.worker.onerror = end((event) => {
        event.preventDefault();
        reject(new Error(event.message));
      });
      this.worker.postMessage({ question: request });
    });
  }
}

// Compiles the WebAssembly module, which is either embedded in the page or fetched from the same
// directory.
async function loadModule() {
  const bytes = window.embeddedEngine ?? await downloadModule();
  // If the server sent `Content-Encoding: gzip`, the browser has already decompressed the file.
  const isCompressed = bytes[0] === 0x1f;
  return WebAssembly.compile(isCompressed ? await gunzip(bytes).arrayBuffer() : bytes);
}

class DownloadError extends Error {}

async function downloadModule() {
  try {
    const response = await fetch("engine.wasm.gz");
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    return new Uint8Array(await response.arrayBuffer());
  } catch (error) {
    throw new DownloadError(error.message);
  }
}

// Decompresses gzip data.
const gunzip = (bytes) =>
  new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip")));
