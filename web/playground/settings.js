// The settings panel. Like every other control, it works by editing the scenario text.

const MILLISECONDS = [500, 1000, 2000, 5000, 15_000, 30_000];
const LATENCIES = ["200us..1ms", "5ms", "20ms", "50ms", "200ms"];
const microseconds = (text) => {
  const [, number, unit] = /(\d+)(us|ms)$/.exec(text);
  return Number(number) * (unit === "ms" ? 1000 : 1);
};

// Returns the index of the closest value.
const nearest = (values, value) =>
  values.reduce((best, each, at) => (Math.abs(each - value) < Math.abs(values[best] - value) ? at : best), 0);

const SLIDERS = {
  // Pass the seed as a string because numbers above 2^53 lose precision.
  seed: { key: "seed", value: (_, text) => text },
  timeout: { key: "config.cluster-node-timeout", value: (at) => MILLISECONDS[at], text: (at) => `${MILLISECONDS[at] / 1000} s` },
  replicas: { key: "cluster.replicas-per-master", value: (at) => at, text: (at) => at },
  latency: { key: "network.latency", value: (at) => LATENCIES[at], text: (at) => LATENCIES[at].replace("..", " to ") },
};

function drawSettings() {
  const { seed, timeout, replicas, latency, version } = runResult.settings;
  $("settings").disabled = isLocked();
  $("locked").hidden = !isLocked();
  $("server").value = version;
  // Without a `[cluster]` table, the version is set per node and cannot be changed here.
  $("server").disabled = replicas === null;
  $("seed").value = seed;
  $("timeout").value = nearest(MILLISECONDS, timeout);
  $("replicas").value = replicas ?? 0;
  $("replicas").disabled = replicas === null;
  $("latency").value = nearest(LATENCIES.map(microseconds), latency);
  Object.entries(SLIDERS).forEach(([id, { text }]) => {
    if (text) $(id).nextElementSibling.value = text(Number($(id).value));
  });
  // Show the exact timeout even if it falls between two slider positions.
  $("timeout").nextElementSibling.value = `${timeout / 1000} s`;
}

for (const [id, { key, value }] of Object.entries(SLIDERS)) {
  $(id).addEventListener("input", () =>
    change({ ask: "set", text: TEXT.value, key, value: String(value(Number($(id).value), $(id).value)) }),
  );
}

$("server").addEventListener("change", () =>
  change({ ask: "set", text: TEXT.value, key: "cluster.version", value: JSON.stringify($("server").value) }),
);
