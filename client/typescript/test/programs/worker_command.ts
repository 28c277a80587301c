import '../../src/command/bin';
