// Prints where each record is that Node's own EventSource receives, through a TCP proxy that takes the nodes in turn.
//
//     node --experimental-eventsource follow.js PATH PROXY_PORT NODE_PORT...

const net = require('node:net');

const [path, proxyPort, ...ports] = process.argv.slice(2);
let turn = 0;

net.createServer((client) => {
  const node = net.connect(Number(ports[turn++ % ports.length]), '127.0.0.1');
  for (const [from, to] of [[client, node], [node, client]]) from.on('error', () => to.destroy()).pipe(to);
}).listen(Number(proxyPort), '127.0.0.1', () => {
  const records = new EventSource(`http://127.0.0.1:${proxyPort}${path}`);
  records.onopen = () => console.log('open');
  records.onmessage = ({ data }) => {
    const { partition, offset } = JSON.parse(data);
    console.log(`${partition}.${offset}`);
  };
});
