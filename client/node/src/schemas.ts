// Reads the errors of schema libraries. Their `issues` have the form of Standard Schema, with further properties of each library.

interface Issue {
  path?: readonly (PropertyKey | { key: PropertyKey })[];
  /** Of zod. */
  code?: string;
  /** Of Valibot. */
  kind?: string;
}

/** The codes of zod 3 and 4 for a value of another type, or for one that is none of the choices. */
const WRONG_TYPE = /^invalid_(type|union|union_discriminator|value|literal|enum_value)$/;

/** Returns the top-level properties whose type a schema has refused. A string that only breaks a rule, such as a length, is not among them. */
export function mistypedProperties(error: unknown): string[] {
  const issues = (error as { issues?: unknown } | null | undefined)?.issues;
  if (!Array.isArray(issues)) return [];
  const names = new Set<string>();
  for (const { path, code, kind } of issues as Issue[]) {
    const isWrongType = code === undefined ? kind !== 'validation' : WRONG_TYPE.test(code);
    const [segment] = path ?? [];
    if (isWrongType && path?.length === 1) names.add(String(typeof segment === 'object' ? segment.key : segment));
  }
  return [...names];
}
