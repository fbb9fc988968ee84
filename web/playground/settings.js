// The settings panel. Like every other control, it works by editing the scenario text.

const spanText = (us) => (us % 1000 ? `${us}us` : `${us / 1000}ms`);
const latencyText = ([low, high]) => (low === high ? spanText(low) : `${spanText(low)}..${spanText(high)}`);

// `read` returns a setting's value in the engine's reply, and `write` formats it for the scenario.
// `size` orders the values of a slider.
const SETTINGS = {
  // The seed is a string because numbers above 2^53 lose precision.
  seed: { key: "seed", read: ({ seed }) => seed },
  server: { key: "cluster.version", read: ({ version }) => version, write: JSON.stringify },
  timeout: {
    key: "config.cluster-node-timeout",
    presets: [500, 1000, 2000, 4000, 5000, 15_000, 30_000],
    read: ({ timeout }) => timeout,
    label: (ms) => `${ms / 1000} s`,
  },
  replicas: { key: "cluster.replicas-per-master", presets: [0, 1, 2, 3], read: ({ replicas }) => replicas ?? 0 },
  latency: {
    key: "network.latency",
    presets: [[200, 1000], [5000, 5000], [20_000, 20_000], [50_000, 50_000], [200_000, 200_000], [200_000, 350_000]],
    read: ({ latency_low, latency }) => [latency_low, latency],
    write: latencyText,
    label: (range) => latencyText(range).replace("..", " to "),
    size: ([low, high]) => low + high,
  },
};
const isSameValue = (one, other) => String(one) === String(other);

// The positions of each slider: its presets, and every other value that the open scenario has had.
const sliderStops = new Map();
// The latest value of each control that the engine has not yet accepted or refused.
const pendingSettings = new Map();

function drawSlider(id, value) {
  const { presets, label = String, size = Number } = SETTINGS[id];
  let stops = sliderStops.get(id) ?? presets;
  if (!stops.some((stop) => isSameValue(stop, value))) stops = [...stops, value].sort((a, b) => size(a) - size(b));
  sliderStops.set(id, stops);
  $(id).max = stops.length - 1;
  $(id).value = stops.findIndex((stop) => isSameValue(stop, value));
  $(id).nextElementSibling.value = label(value);
  $(id).setAttribute("aria-valuetext", label(value));
}

function drawSettings() {
  const { settings } = runResult;
  $("settings").disabled = isLocked();
  $("locked").hidden = !isLocked();
  // Without a `[cluster]` table, these are set per node and cannot be changed here.
  $("server").disabled = $("replicas").disabled = settings.replicas === null;
  for (const [id, { presets, read }] of Object.entries(SETTINGS)) {
    // A reply must not overwrite newer input.
    if (pendingSettings.has(id) || (id === "seed" && document.activeElement === $(id))) continue;
    if (presets) drawSlider(id, read(settings));
    else $(id).value = read(settings);
  }
}

function changeSetting(id, value, action) {
  const { key, read, write = String } = SETTINGS[id];
  const findError = ({ settings }) =>
    isSameValue(read(settings), value) ? null : { message: `another part of the scenario overrides \`${key}\`` };
  pendingSettings.set(id, value);
  return enqueue(async () => {
    const isSuperseded = pendingSettings.has(id) && pendingSettings.get(id) !== value;
    if (isSuperseded) return;
    try {
      await change({ ask: "set", key, value: write(value) }, findError);
    } finally {
      if (pendingSettings.get(id) === value) pendingSettings.delete(id);
      drawSettings();
    }
  }, action);
}

// One drag of a slider, or one number typed, is one action.
let settingAction = {};
$("settings").addEventListener("change", () => (settingAction = {}));

for (const id of ["timeout", "replicas", "latency"]) {
  $(id).addEventListener("input", () => changeSetting(id, sliderStops.get(id)[$(id).value], settingAction));
}
$("server").addEventListener("change", () => changeSetting("server", $("server").value, {}));

// The engine edits the scenario as standard TOML, whose integers are signed.
const SEED_MAX = 2n ** 63n - 1n;
const isSeedValid = () => /^\d+$/.test($("seed").value) && BigInt($("seed").value) <= SEED_MAX;
// The field is empty or incomplete for a moment while the user types, which is not yet an error.
$("seed").addEventListener("input", () => isSeedValid() && changeSetting("seed", String(BigInt($("seed").value)), settingAction));
$("seed").addEventListener("change", () => {
  // The first digits may still be queued, and their change would clear the notice.
  if (!isSeedValid()) enqueue(() => refuseChange([{ message: `the seed must be a whole number from 0 to ${SEED_MAX}` }]));
});
$("seed").addEventListener("blur", () => drawSettings());
