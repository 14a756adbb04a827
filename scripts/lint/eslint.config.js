import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { files: ["northbound/console/web/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["northbound/console/web/**"], languageOptions: { globals: globals.node } },
  // These tests also have functions that run in the page.
  { files: ["test/console/**"], languageOptions: { globals: globals.browser } },
];
