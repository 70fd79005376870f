#replace -n 1000000 => -n 1000
