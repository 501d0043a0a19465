const { randomUUID } = require('crypto');
const Redis = require('ioredis');

const again = /^(MOVED|CLUSTERDOWN|HELD|LOADING|NOCLUSTER|NOTLEADER|TIMEOUT|TRYAGAIN|UNBLOCKED)/;
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Finds the leader. Whatever is sent takes effect once, however often that takes.
class Cluster {
  constructor(addresses) { this.addresses = addresses; }  // ['node1:6379', ...]

  async connect() {
    if (this.node && this.node.status === 'ready') return this.node;
    if (this.node) this.node.disconnect();
    const [host, port] = this.addresses[0].split(':');
    this.node = new Redis(port, host, { lazyConnect: true, retryStrategy: null, maxRetriesPerRequest: 0, enableOfflineQueue: false, commandTimeout: 5000 });
    this.node.on('error', () => {});
    await this.node.connect();
    return this.node;
  }

  call(...command) { return this.repeat((node, token) => node.call('RAFT.ONCE', token, ...command)); }

  // All of them or none: ['INCR', 'visits'], ...
  transaction(...commands) {
    return this.repeat(async (node, token) => {
      const transaction = node.multi().call('RAFT.ONCE', token);
      for (const command of commands) transaction.call(...command);
      return (await transaction.exec()).slice(1).map(([error, result]) => error || result);
    });
  }

  async repeat(send, patience = 60000) {
    const token = randomUUID();
    for (const deadline = Date.now() + patience; ; await pause(100)) {
      let error;
      try {
        return await send(await this.connect(), token);
      } catch (caught) {
        error = caught;
      }
      if (error.name === 'ReplyError' && !again.test(error.message)) throw error;
      if (Date.now() > deadline) throw error;
      if (this.node) this.node.disconnect();
      this.node = null;
      if (error.message.startsWith('MOVED')) this.addresses.unshift(error.message.split(' ')[2]);
      else this.addresses.push(this.addresses.shift());
      this.addresses = [...new Set(this.addresses)];
    }
  }
}

module.exports = { Cluster };
