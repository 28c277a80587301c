// Loaded before a program: says when it listens for SIGTERM.
process.on('newListener', (event) => {
  if (event === 'SIGTERM') process.stderr.write('ready for SIGTERM\n');
});
