"""walrus: a consumer reads 30 entries and leaves every third pending; another consumer claims and acknowledges those."""

from walrus import Database
from workload import HOST, PORT, TOTAL, step, unique


def main() -> None:
    database = Database(host=HOST, port=PORT)
    key = unique("orders")
    stream = database.Stream(key)
    for number in range(TOTAL):
        stream.add({"number": number}, maxlen=1000)

    group = database.consumer_group("ship", [key], consumer="first")
    group.create()
    first = group.streams[key]
    done: list[int] = []
    for entry_id, fields in first.read(count=TOTAL, block=1000):
        step()
        if int(fields[b"number"]) % 3:
            done.append(int(fields[b"number"]))
            first.ack(entry_id)

    second = group.consumer("second").streams[key]
    pending = [row["message_id"] for row in second.pending()]
    assert len(pending) == TOTAL // 3, pending
    for entry_id, fields in second.claim(*pending):
        done.append(int(fields[b"number"]))
        second.ack(entry_id)

    assert sorted(done) == list(range(TOTAL)), done
    assert second.pending() == []
    assert stream.trim(5, approximate=False) == TOTAL - 5 and len(stream) == 5
    print(f"ok: {len(done)} handled, {len(pending)} after a claim")


main()
