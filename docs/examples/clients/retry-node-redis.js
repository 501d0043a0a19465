const { randomUUID } = require('crypto');
const { createClient } = require('redis');

const again = /^(MOVED|CLUSTERDOWN|HELD|LOADING|NOCLUSTER|NOTLEADER|TIMEOUT|TRYAGAIN|UNBLOCKED)/;
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Finds the leader. Whatever is sent takes effect once, however often that takes.
class Cluster {
  constructor(addresses) { this.addresses = addresses; }  // ['node1:6379', ...]

  async connect() {
    if (this.node && this.node.isReady) return this.node;
    this.disconnect();
    this.node = createClient({ url: `redis://${this.addresses[0]}`, socket: { reconnectStrategy: false, connectTimeout: 5000, socketTimeout: 5000 } });
    this.node.on('error', () => {});
    await this.node.connect();
    return this.node;
  }

  disconnect() {
    if (this.node && this.node.isOpen) this.node.destroy();
    this.node = null;
  }

  call(...command) { return this.repeat((node, token) => node.sendCommand(['RAFT.ONCE', token, ...command].map(String))); }

  // All of them or none: ['INCR', 'visits'], ...
  transaction(...commands) {
    return this.repeat(async (node, token) => {
      const transaction = node.multi().addCommand(['RAFT.ONCE', token]);
      for (const command of commands) transaction.addCommand(command.map(String));
      return (await transaction.exec()).slice(1);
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
      if (/^[A-Z]+ /.test(error.message) && !again.test(error.message)) throw error;
      if (Date.now() > deadline) throw error;
      this.disconnect();
      if (error.message.startsWith('MOVED')) this.addresses.unshift(error.message.split(' ')[2]);
      else this.addresses.push(this.addresses.shift());
      this.addresses = [...new Set(this.addresses)];
    }
  }
}

module.exports = { Cluster };
