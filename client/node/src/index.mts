// Both module systems share one copy of the classes, so that `instanceof` works in a program that uses both.
export * from './index.js';
