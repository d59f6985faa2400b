// Prints the facts about the declarations of the built Node.js client, for node_client.py: `node_client.mjs PACKAGE TOOLS`.
// TOOLS is a folder with the node_modules of its build.

import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const [folder, tools] = process.argv.slice(2).map((path) => resolve(path));
const ts = createRequire(join(tools, 'index.js'))('typescript');
const index = join(folder, 'dist/index.d.ts');
const program = ts.createProgram([index], {
  strict: true, module: ts.ModuleKind.Node16, target: ts.ScriptTarget.ES2022, types: ['node'], typeRoots: [join(tools, 'node_modules/@types')],
});
const checker = program.getTypeChecker();
const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(index)));

/** @param {any} symbol */
const isOwn = (symbol) => (symbol.declarations ?? []).some((/** @type {any} */ it) => it.getSourceFile().fileName.startsWith(folder));

/**
 * One fact for each member of a union and each property of an unnamed object, so that a further one is an addition.
 * @param {string} name
 * @param {any} type
 */
function describeType(name, type) {
  for (const member of type.isUnion() ? type.types : [type]) {
    const isUnnamed = member.isIntersection() || (member.objectFlags & ts.ObjectFlags.Anonymous) !== 0;
    if (isUnnamed && member.getProperties().length > 0) describeMembers(name, member);
    else console.log(`${name}: includes ${checker.typeToString(member, undefined, ts.TypeFormatFlags.NoTruncation)}`);
  }
}

/**
 * @param {string} name
 * @param {any} signature
 */
function describeCall(name, signature) {
  console.log(name);
  signature.parameters.forEach((/** @type {any} */ parameter, /** @type {number} */ position) => {
    describeType(`${name} argument ${position}`, checker.getTypeOfSymbol(parameter));
    if (!checker.isOptionalParameter(parameter.valueDeclaration)) console.log(`${name}: requires argument ${position}`);
  });
  // As a whole, because a further member of a union breaks the callers.
  console.log(`${name} -> ${checker.typeToString(signature.getReturnType(), undefined, ts.TypeFormatFlags.NoTruncation)}`);
}

/**
 * @param {string} name
 * @param {any} type
 */
function describeMembers(name, type) {
  const members = type.getProperties().filter((/** @type {any} */ it) => isOwn(it) && /^[a-z]/i.test(it.name));
  const isOptional = (/** @type {any} */ member) => (member.flags & ts.SymbolFlags.Optional) !== 0;
  // Such a type has options, which callers may omit. A result may get further properties.
  if (members.length > 0 && members.every(isOptional)) console.log(`${name}: may be empty`);
  for (const member of members) {
    const [path, memberType] = [`${name}.${member.name}`, checker.getTypeOfSymbol(member)];
    if (member.flags & ts.SymbolFlags.Method) {
      for (const signature of checker.getNonNullableType(memberType).getCallSignatures()) describeCall(`${path}()`, signature);
    } else {
      console.log(`${path}: is ${isOptional(member) ? 'optional' : 'present'}`);
      describeType(path, memberType);
    }
  }
}

for (const alias of exported) {
  const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias;
  const { name } = alias;
  const isValue = (symbol.flags & ts.SymbolFlags.Value) !== 0 && !alias.declarations.some(ts.isTypeOnlyExportDeclaration);
  console.log(`${name}: is a ${isValue ? 'value' : 'type'}`);
  if (isValue) {
    const value = checker.getTypeOfSymbol(symbol);
    for (const signature of value.getCallSignatures()) describeCall(`${name}()`, signature);
    for (const signature of value.getConstructSignatures()) describeCall(`new ${name}()`, signature);
  }
  const type = checker.getDeclaredTypeOfSymbol(symbol);
  if (symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface)) {
    describeMembers(name, type);
    for (let [base] = type.getBaseTypes(); base; [base] = base.getBaseTypes() ?? []) console.log(`${name}: extends ${base.symbol.name}`);
  } else if (symbol.flags & ts.SymbolFlags.TypeAlias) {
    if (type.getCallSignatures().length > 0) describeCall(`${name}()`, type.getCallSignatures()[0]);
    else describeType(name, type);
  }
}
