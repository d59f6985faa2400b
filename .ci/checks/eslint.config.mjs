import js from '@eslint/js';
import globals from 'globals';

// Every file that .ci/lint names, also one without an extension.
export default [{ ...js.configs.recommended, files: ['**/!(*.*)', '**/*.{js,mjs,cjs}'], languageOptions: { globals: globals.node } }];
