a: &b {c: 1}
d: {<<: *b, c: 2}
e: [&f g, *f]
? [x]
: y
