kind: Secret
stringData: {p: 'x}
