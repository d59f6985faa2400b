// A team that appends until SIGTERM and deletes nothing, so it soon stays at its quota.
import { StreamFullError } from 'millstream-client';
import { client, every, payload, persist, record } from './shared.mjs';

let number = 0;

async function upload() {
  const body = payload('team', number);
  try {
    record('uploaded', await client.append('team:uploads', { body }, { key: `upload-${number}` }), body.length);
    number++;
  } catch (error) {
    if (!(error instanceof StreamFullError && error.metadata.quota === 'team:')) throw error;
    record('over quota');
  }
}

await every(500, () => persist('team', upload));
process.exit();
