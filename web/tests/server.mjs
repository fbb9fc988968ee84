import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

// Starts `sim playground` for the lifetime of the test process, and returns its URL.
export async function servePlayground(...args) {
  const child = spawn(process.env.SIM, ["playground", ...args], { stdio: ["ignore", "pipe", "inherit"] });
  process.on("exit", () => child.kill());

  for await (const line of createInterface({ input: child.stdout })) {
    child.unref();
    child.stdout.unref();
    return /http:\S+/.exec(line)[0];
  }
  throw new Error("sim playground did not start");
}
