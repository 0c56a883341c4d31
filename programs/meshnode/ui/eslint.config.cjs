// SPDX-License-Identifier: Apache-2.0
// Lint rules of the dashboard. The tools are installed under build/, and found through NODE_PATH.
const js = require("@eslint/js");

module.exports = [js.configs.recommended, {
  rules: {
    "no-undef": "off", // The type check knows the browser's names.
    "curly": "error",
    "eqeqeq": "error",
    "max-len": ["error", 100],
    "max-lines-per-function": ["error", 70],
    "no-eval": "error",
    "no-shadow": "error",
    "no-var": "error",
    "prefer-const": "error",
    "semi": "error",
    "no-restricted-properties": ["error",
      ...["innerHTML", "outerHTML", "insertAdjacentHTML"].map((property) =>
        ({ property, message: "Data must stay text; use h()." }))],
  },
}];
