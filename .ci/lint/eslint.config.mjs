import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";

export default defineConfig([
  js.configs.recommended,
  { ignores: ["assets/**"], languageOptions: { globals: globals.node } },
  // Browser tests pass functions to the page.
  { files: ["assets/**", "web/**", "tests/page/**"], languageOptions: { globals: globals.browser } },
  {
    // The scripts of a page are concatenated and share their top-level names. TypeScript sees them
    // together, and reports undefined names.
    files: ["assets/**/*.js"],
    rules: { "no-undef": "off", "no-unused-vars": ["error", { vars: "local" }] },
    languageOptions: { sourceType: "script" },
  },
]);
