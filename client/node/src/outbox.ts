// The messages that a worker sends in one call of Consume.

import { create, toBinary, type MessageInitShape } from '@bufbuild/protobuf';
import { ConsumeRequestSchema, type Settlement } from './gen/millstream/v1/delivery_service_pb.js';
import type { Duplex } from './transport.js';

/** With the longest reasons, a message stays below the 4 MiB that a node accepts. */
const MESSAGE_SETTLEMENTS_MAX = 1000;

/** The window of the call limits what can wait here. */
export class Outbox {
  /** When the oldest lease was renewed whose settlement may still be in this process. */
  oldestLease = Infinity;
  readonly #settlements: Settlement[] = [];
  #writes = 0;
  #isClosed = false;

  /** `emptied` is called when all messages have left the process. */
  constructor(private readonly duplex: Duplex, private readonly emptied: () => void) {}

  send(message: MessageInitShape<typeof ConsumeRequestSchema>['message']): void {
    if (this.#isClosed) return;
    this.#writes++;
    this.duplex.write(toBinary(ConsumeRequestSchema, create(ConsumeRequestSchema, { message })), () => {
      if (--this.#writes > 0 || this.#settlements.length > 0) return;
      this.oldestLease = Infinity;
      this.emptied();
    });
  }

  /** Sends a settlement together with the others of this turn of the event loop. `renewedAt` is that of its lease. */
  settle(settlement: Settlement, renewedAt: number): void {
    this.oldestLease = Math.min(this.oldestLease, renewedAt);
    if (this.#settlements.push(settlement) > 1) return;
    setImmediate(() => {
      while (this.#settlements.length > 0) {
        this.send({ case: 'settle', value: { settlements: this.#settlements.splice(0, MESSAGE_SETTLEMENTS_MAX) } });
      }
    });
  }

  /** Discards all further messages. */
  close(): void {
    this.#isClosed = true;
  }
}
