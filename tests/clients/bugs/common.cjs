// Shared by the JavaScript scripts in this directory.
const { once } = require("node:events");
const net = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");

// Sends a command on a new connection, and returns its reply, which must fit in one line.
async function command(address, ...words) {
  const [host, port] = address.split(":");
  const socket = net.connect(Number(port), host);
  socket.write(`*${words.length}\r\n` + words.map((word) => `$${word.length}\r\n${word}\r\n`).join(""));
  const lines = String(await once(socket, "data")).split("\r\n");
  socket.destroy();
  if (lines[0].startsWith("-")) throw new Error(`${words.join(" ")}: ${lines[0]}`);
  return lines[0].startsWith("$") ? lines[1] : lines[0].slice(1);
}

const sim = (step) => command(`127.0.0.1:${process.env.SIM_PORT}`, "SIM", step);

// Returns true as soon as `attempt` does, and false after `seconds`, even if an attempt hangs.
function eventually(seconds, attempt) {
  const deadline = Date.now() + seconds * 1000;
  const repeat = async () => {
    while (Date.now() < deadline) {
      if (await attempt()) return true;
      await sleep(50);
    }
    return false;
  };
  return Promise.race([repeat(), sleep(seconds * 1000, false)]);
}

function symptom(description) {
  console.log(description);
  process.exit(3);
}

// Exits when `main` returns, since clients keep their connections open.
const run = (main) => main().then(() => process.exit(0));

module.exports = { command, eventually, run, sim, symptom, url: process.env.REDIS_URL };
