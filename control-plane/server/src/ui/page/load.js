// Loads the page, and starts again if that fails. Browsers stop what they load when a network interface comes or goes:
// on a node, each time that a container starts or ends.

const PAUSE = 1000;

import('./main.js').catch((error) => {
  console.error(error);
  // A browser that does not understand the page would not do so the next time either.
  if (!(error instanceof SyntaxError)) setTimeout(() => location.reload(), PAUSE);
});
