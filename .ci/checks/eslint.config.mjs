import js from '@eslint/js';
import globals from 'globals';

// The scripts of the console run in a browser.
const browser = 'node/console/src/assets/*.js';

// Every file that .ci/lint names, also one without an extension.
export default [
  { ...js.configs.recommended, files: ['**/!(*.*)', '**/*.{js,mjs,cjs}'] },
  { ignores: [browser], languageOptions: { globals: globals.node } },
  { files: [browser], languageOptions: { globals: globals.browser } },
];
