"""A proxy that injects faults into chosen requests. Argument: the port of a node. It prints its own port, and ends
with its input. It takes its orders as commands:

FAULT CUT word count         runs the next requests that contain the word, and closes in place of the reply
FAULT HANG word count        runs them, and never replies
FAULT DROP word count        closes without running them
FAULT REPLY word count text  replies with that error without running them
FAULT CLOSE                  closes all other connections
FAULT DOWN seconds           closes them too, and refuses new ones for so long
FAULT LOG                    returns the requests since the last time
FAULT RESET                  forgets the faults and requests
"""
import asyncio
import os
import sys
import threading

faults: list[list] = []
log: list[bytes] = []
clients: set[asyncio.Task] = set()
outages: list[float] = []


async def read_value(reader: asyncio.StreamReader) -> tuple[bytes, list[bytes]]:
    """Returns a RESP value, and the strings in it."""
    raw = await reader.readuntil(b"\r\n")
    kind, strings = raw[:1], []
    if kind in b"$=" and int(raw[1:]) >= 0:
        body = await reader.readexactly(int(raw[1:]) + 2)
        return raw + body, [body[:-2]]
    if kind in b"*~>%":
        for _ in range(int(raw[1:]) * (2 if kind == b"%" else 1)):
            more, inner = await read_value(reader)
            raw += more
            strings += inner
    if kind == b">":  # a push is no reply
        raw += (await read_value(reader))[0]
    return raw, strings


def obey(order: list[bytes]) -> bytes:
    reply = b"+OK\r\n"
    if order[0] == b"LOG":
        reply = b"*%d\r\n" % len(log) + b"".join(b"$%d\r\n%s\r\n" % (len(line), line) for line in log)
        log.clear()
    elif order[0] == b"RESET":
        log.clear()
        faults.clear()
    elif order[0] in (b"CLOSE", b"DOWN"):
        outages.extend(map(float, order[1:]))
        for client in clients - {asyncio.current_task()}:
            client.cancel()
    else:
        faults.append([order[0], order[1], int(order[2]), b"".join(order[3:])])
    return reply


def take_fault(words: list[bytes]) -> tuple[bytes, bytes]:
    for fault in faults:
        if fault[2] > 0 and fault[1].upper() in (word.upper() for word in words):
            fault[2] -= 1
            return fault[0], fault[3]
    return b"", b""


async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    clients.add(asyncio.current_task())
    from_node, to_node = await asyncio.open_connection("127.0.0.1", int(sys.argv[1]))
    try:
        while True:
            request, words = await read_value(reader)
            if words[0] == b"FAULT":
                reply = obey(words[1:])
                await asyncio.sleep(0.1 if words[1] in (b"CLOSE", b"DOWN") else 0)  # until they are closed
                writer.write(reply)
                continue
            log.append(b" ".join(words))
            fault, text = take_fault(words)
            if fault == b"DROP":
                return
            if fault == b"REPLY" and words[0].upper() != b"EXEC":
                writer.write(b"-%s\r\n" % text)
                continue
            to_node.write(b"DISCARD\r\n" if fault == b"REPLY" else request)
            reply, _ = await read_value(from_node)
            if fault == b"HANG":
                await reader.read()
            if fault in (b"CUT", b"HANG"):
                return
            writer.write(b"-%s\r\n" % text if fault else reply)
    except (asyncio.CancelledError, asyncio.IncompleteReadError, ConnectionError):
        pass
    finally:
        clients.discard(asyncio.current_task())
        writer.close()
        to_node.close()


async def main() -> None:
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    print(port, flush=True)
    while True:
        await asyncio.sleep(0.01)
        if outages:
            server.close()
            await asyncio.sleep(outages.pop())
            server = await asyncio.start_server(serve, "127.0.0.1", port)


threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0))).start()
asyncio.run(main())
