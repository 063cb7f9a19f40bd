#!/usr/bin/env python3
"""A member of the chat in Python, with the standard library alone.

It is present in the lobby, answers "ping" with "pong", and serves the call `bot.heard` through a node beside it:

    chinwag --port 8083 --join 127.0.0.1:8080 --group chat --offer bot.heard=http://127.0.0.1:9000
    python3 examples/chat/bot.py 127.0.0.1:8083 9000
    chinwag call chat bot heard '{who: "ada"}'
"""

import json
import sys
import threading
import time
from collections import Counter
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

TOPIC = "room:lobby"
heard: Counter[str] = Counter()
# the node is on this machine, so no proxy is asked
direct = build_opener(ProxyHandler({}))


class Service(BaseHTTPRequestHandler):
    """Answers how many messages of somebody the bot has heard."""

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps(heard[message["who"]]).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def say(node: str, text: str) -> None:
    arguments = json.dumps([TOPIC, {"who": "bot", "text": text}]).encode()
    with direct.open(Request(f"http://{node}/chat/topics/publish", arguments)) as response:
        error, _ = json.load(response)
    if error:
        print(error["message"], file=sys.stderr)


def listen(node: str) -> None:
    """Follows the room. After a broken connection it states the last id, and so misses nothing or gets a gap."""
    url = f"http://{node}/chat/topics/subscribe?{urlencode({'topic': TOPIC, 'track': 'bot'})}"
    headers: dict[str, str] = {}
    while True:
        try:
            with direct.open(Request(url, headers=headers), timeout=60) as lines:
                for event in (json.loads(line[5:]) for line in lines if line.startswith(b"data:")):
                    if "id" in event:
                        headers["Last-Event-ID"] = event["id"]
                    if event["event"] == "message":
                        heard[event["message"]["who"]] += 1
                        if event["message"]["text"] == "ping":
                            say(node, "pong")
        except (OSError, HTTPException) as why:
            print(f"{node}: {why}", file=sys.stderr)
        time.sleep(1)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: bot.py HOST:PORT-OF-THE-NODE OWN-PORT")
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Service).serve_forever, daemon=True).start()
    listen(sys.argv[1])
