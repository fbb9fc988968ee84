"""A minimal client for the control port.

A Redis library would add a dependency, and its timeouts and retries would run a slow step twice.
"""

import socket


class StepError(Exception):
    """The control port replied with an error. `code` is its first word, such as ERR, FAILED, UNMET or TIMEOUT."""

    def __init__(self, step, reply):
        super().__init__(step, reply)
        self.step, self.reply, self.code = step, reply, reply.partition(" ")[0]

    def __str__(self):
        return f"SIM {self.step}: {self.reply}"


def send(port, step):
    """Sends `SIM step` and returns the reply.

    Each step gets its own connection, so threads can share a cluster, and an interrupted step leaves no reply behind.
    """
    text = step.encode()
    with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as replies:
        connection.sendall(b"*2\r\n$3\r\nSIM\r\n$%d\r\n%s\r\n" % (len(text), text))
        return _read(replies, step)


def _read(replies, step):
    line = replies.readline()
    if not line.endswith(b"\r\n"):
        raise ConnectionError(f"sim exited during `SIM {step}`")
    kind, text = line[:1], line[1:-2].decode(errors="replace")
    if kind == b"-":
        raise StepError(step, text)
    if kind == b"+":
        return text
    number = int(text)
    if kind == b":":
        return number
    if number < 0:
        return None
    if kind == b"$":
        return replies.read(number + 2)[:-2].decode(errors="replace")
    return [_read(replies, step) for _ in range(number)]
