prompts: [file://t.txt]
defaultTest: file://t.yaml
tests: [{vars: {q: 'file://t.txt'}}, t.csv]
