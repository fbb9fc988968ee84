// Starts the engine and shows the screen that the URL fragment selects.

let ENGINE;
let tour;

// The first screen whose pattern matches the fragment is shown. `show` is called again whenever the
// fragment changes within a screen.
const SCREENS = [
  { name: "tour", hash: /^(#tour(=.*)?)?$/, show: () => tour.show(), hide: () => tour.hide() },
  {
    name: "experiment",
    hash: /^#experiment(=.*)?$/,
    show: () => window.showExperiment?.(),
    hide: () => window.hideExperiment?.(),
  },
  { name: "playground", hash: /^/, show: showPlayground, hide: hidePlayground },
];
let currentScreen = null;

function route() {
  const wanted = SCREENS.find(({ hash }) => hash.test(location.hash));
  if (wanted !== currentScreen) currentScreen?.hide();
  currentScreen = wanted;
  document.body.dataset.screen = wanted.name;
  for (const { name } of SCREENS) $(`${name}-screen`).hidden = name !== wanted.name;
  return wanted.show();
}

async function startEngine() {
  if (document.documentElement.dataset.engine === "server") {
    const { ServerEngine } = await import("#web/playground/server-engine.js");
    ENGINE = new ServerEngine($("computing"));
  } else {
    ENGINE = new Engine(await loadModule());
  }
  const { TourScreen } = await import("#web/tour/screen.js");
  tour = new TourScreen(ENGINE);
  addEventListener("hashchange", route);
  await route();
}

startEngine().catch((error) => {
  const isFile = location.protocol === "file:" && !window.embeddedEngine;
  if (isFile) return location.replace(`playground.html${location.hash}`);
  $("unsupported").textContent =
    `This browser cannot run the simulator: ${error.message}. ` +
    "Use a browser from 2023 or later, with support for WebAssembly and compression streams.";
  $("unsupported").hidden = false;
});
