import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";

export default defineConfig([
  js.configs.recommended,
  { ignores: ["web/**/*.js"], languageOptions: { globals: globals.node } },
  // This includes the browser tests, which pass functions to the page.
  { files: ["web/**"], languageOptions: { globals: globals.browser } },
]);
