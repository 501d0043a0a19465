// A proxy in front of one node. It records the requests, and refuses or cuts them as a case of hook-cases.js says.
const net = require('net');

const MARKER = 'the requests before this one have run';
const encode = (words) => Buffer.from(
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`, 'latin1');

// Returns the words of the first request and the remaining text, or null if that request is incomplete.
function parse(text) {
  let at = text.indexOf('\n') + 1;
  if (!at) return null;
  const words = [];
  for (let count = parseInt(text.slice(1), 10); count > 0; count--) {
    const start = text.indexOf('\n', at) + 1;
    const end = start + parseInt(text.slice(at + 1, start), 10);
    if (!start || end + 2 > text.length) return null;
    words.push(text.slice(start, end));
    at = end + 2;
  }
  return [words, text.slice(at)];
}

module.exports = class Proxy {
  requests = []; // each as one line
  connections = 0;
  isDown = false;
  replyTo = () => null; // returns '+status' or '-error' to answer a request instead of running it
  #sockets = new Set();
  #cut = null;

  async start(target) {
    const server = net.createServer((client) => (this.isDown ? client.destroy() : this.#serve(client, target)));
    await new Promise((resolve) => server.unref().listen(0, '127.0.0.1', resolve));
    this.port = server.address().port;
    return this;
  }

  // Cuts the connection when the next matching request has run. Only so many lines of the unsent replies arrive.
  cutAfter(pattern, lines = 0) {
    return new Promise((resolve) => { this.#cut = { pattern, lines, resolve }; });
  }

  cut() {
    this.#sockets.forEach((socket) => socket.destroy());
  }

  refuse(pattern, error, times = 1) {
    this.replyTo = (line) => (pattern.test(line) && times-- > 0 ? `-${error}` : null);
  }

  matching(pattern) {
    return this.requests.filter((line) => pattern.test(line));
  }

  #serve(client, target) {
    this.connections++;
    const node = net.connect(target, '127.0.0.1');
    for (const [socket, other] of [[client, node], [node, client]]) {
      this.#sockets.add(socket.unref().setNoDelay());
      socket.on('error', () => {}).on('close', () => other.end());
    }

    let input = '';
    let replies = '';
    let cut = null;
    client.on('data', (data) => {
      input += data.toString('latin1');
      const output = [];
      for (let parsed; (parsed = parse(input));) {
        const [words] = parsed;
        [, input] = parsed;
        const line = words.join(' ');
        this.requests.push(line);
        // A script produces the reply, so that it keeps its place among the others.
        const reply = this.replyTo(line);
        const script = `return {${reply?.[0] === '-' ? 'err' : 'ok'} = ARGV[1]}`;
        output.push(encode(reply ? ['EVAL', script, '0', reply.slice(1)] : words));
        if (this.#cut?.pattern.test(line)) {
          [cut, this.#cut] = [this.#cut, null];
          output.push(encode(['ECHO', MARKER]));
        }
      }
      node.write(Buffer.concat(output));
    });
    node.on('data', (data) => {
      if (!cut) return client.write(data);
      replies += data.toString('latin1');
      if (!replies.includes(MARKER)) return;
      client.end(replies.split(/(?<=\n)/).slice(0, cut.lines).join(''), 'latin1');
      node.destroy();
      cut.resolve();
    });
  }
};
