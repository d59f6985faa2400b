// The packages that a source imports are not installed for the type check, so their values have the type any.
declare module '*';
