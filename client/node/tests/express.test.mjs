// Runs the tests of client/examples/orders-express, and so `startNode`. node/interop/services tests the whole service.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run } from './support.mjs';

test('the tests of orders-express pass', async () => {
  // With NODE_TEST_CONTEXT, the inner runner would run nothing.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, MILLSTREAM_NODE: `${process.env.PROGRAMS}/millstream-node` };
  const npm = (script) => run('npm', ['run', script], { cwd: '../orders-express', env }).catch((error) => assert.fail(error.stdout));
  await npm('build');
  assert.match((await npm('test')).stdout, /pass 5/);
});
