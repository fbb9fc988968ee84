// Remembers the tour's last step, also across a reload on another screen.

const STORAGE_KEY = "tour";

let last = "";
try {
  last = sessionStorage.getItem(STORAGE_KEY) ?? "";
} catch {
  // Some browsers disable storage for file: URLs.
}

/** Returns the URL fragment of the last step, or an empty string. */
export const lastHash = () => last;

/** @param {string} hash */
export function rememberHash(hash) {
  last = hash;
  try {
    sessionStorage.setItem(STORAGE_KEY, hash);
  } catch {
    // The step is then remembered until the next reload.
  }
}
