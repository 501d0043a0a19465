// What ApplicationScript.cs and an application say to each other.
const readline = require('readline');

const say = (line) => process.stdout.write(`${line}\n`);

exports.load = (name) => {
  try {
    return require(name);
  } catch (error) {
    if (error.code !== 'MODULE_NOT_FOUND') throw error;
    say(`missing ${name} is not installed (NODE_PATH).`);
    process.exit(0);
  }
};

exports.done = (id) => say(`! ${id}`);

exports.serve = (give) => {
  say('ready');
  readline.createInterface({ input: process.stdin }).on('line', async (id) => {
    try {
      await give(Number(id));
      say(`+ ${id}`);
    } catch (error) {
      say(`- ${id} ${error.message}`);
    }
  }).on('close', () => process.exit(0));
};
