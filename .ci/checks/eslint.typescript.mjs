import js from '@eslint/js';
import typescript from 'typescript-eslint';

// With type information, which finds forgotten promises.
export default [
  js.configs.recommended,
  ...typescript.configs.recommendedTypeChecked,
  { languageOptions: { parserOptions: { project: './tsconfig.json' } } },
];
