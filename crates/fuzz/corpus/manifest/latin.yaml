a: grüße
