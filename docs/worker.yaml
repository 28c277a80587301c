# The worker for the examples in docs/: penstock-worker --config docs/worker.yaml
queues: [texts, mail, reports]
handlers:
  - type: text.upper        # converts the payload to uppercase
    command: [tr, a-z, A-Z]
  - type: mail.send         # succeeds
    command: [sh, -c, 'cat > /dev/null; echo sent']
  - type: mail.bounce       # always fails
    command: [sh, -c, 'cat > /dev/null; echo "550 no such user" >&2; exit 1']
  - type: report.make       # takes a second
    command: [sh, -c, 'sleep 1; cat']
  - type: text.sort         # sorts the lines of its input files into sorted.txt
    command: [sh, -c, 'sort "$PENSTOCK_INPUT_DIR"/* > "$PENSTOCK_OUTPUT_DIR"/sorted.txt']
