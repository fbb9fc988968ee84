// Starts the engine and shows the screen that the URL fragment selects.

let ENGINE;
let tour;
// The exports of session.js and failure.js, which a classic script cannot import statically.
let AMENDMENT;
let RequestFailure;
// The `SessionStore` and the `FailureBanner`.
let SESSIONS;
let failures;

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

// Returns the screen for the current fragment, which changes some time before `hashchange` is fired.
const wantedScreen = () => SCREENS.find(({ hash }) => hash.test(location.hash));

function route() {
  const wanted = wantedScreen();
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
  await loadSessions();
  const { TourScreen } = await import("#web/tour/screen.js");
  tour = new TourScreen(ENGINE);
  addEventListener("hashchange", route);
  // Two history entries can have the same fragment, but different sessions.
  addEventListener("popstate", ({ state }) => state?.session && currentScreen === wantedScreen() && showPlayground());
  await route();
}

startEngine().catch((error) => {
  const isFile = location.protocol === "file:" && !window.embeddedEngine;
  if (isFile) return location.replace(`playground.html${location.hash}`);
  $("unsupported").textContent =
    error instanceof DownloadError
      ? `The simulator could not be downloaded: ${error.message}. Reload the page to retry.`
      : `This browser cannot run the simulator: ${error.message}. ` +
        "Use a browser from 2023 or later, with support for WebAssembly and compression streams.";
  $("unsupported").hidden = false;
});
