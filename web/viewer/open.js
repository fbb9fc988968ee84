// The viewer's entry point. `DATA` holds either a single run or two runs to show side by side. The
// playground passes `HOST` to control the viewer:
//
// - `at` is the initial time, `end` is the end of the run, and `speed()` returns the playback speed
//   as a fraction of real time.
// - `moved` is called when the user seeks, `passed` on every frame of playback, and `ended` when
//   playback reaches the end.
// - `chosen` is called when a node is selected, and `actions` returns the menu for a node.
// - `toggleLink` is called after a drag between two nodes, and `presentation` when presentation
//   mode is toggled.
// - `toggle` starts or stops playback, and `signal` removes the viewer's global event listeners.
function showRuns(DATA, HOST = {}) {
  // Tests compare the display with this data.
  showRuns.data = DATA;

  // The page-level scripts are inserted here.

  return {
    seek: (at) => (stopPlaying(), show(momentAt(at))),
    handleKey,
    goBack,
    goForward,
    play,
    stopPlaying,
    isPlaying,
    clockText,
    setHeartbeats: (heartbeats) => RUNS.forEach((run) => (run.setHeartbeats(heartbeats), run.drawTime(now.at))),
  };
}

const EMBEDDED = [...document.querySelectorAll("[type='application/json']")];
if (EMBEDDED.length) showRuns(EMBEDDED.map((script) => JSON.parse(script.textContent)));
