package certs

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"

	"golang.org/x/crypto/scrypt"
)

// Encrypted keys. The programs of OpenSSL write PKCS #8 with the scheme PBES2 (RFC 8018): PBKDF2 or
// scrypt (RFC 7914) makes a key from the passphrase, and with this key a cipher in CBC mode encrypts
// the private key: AES, or triple DES from "openssl req -newkey".

type encryptedKey struct {
	Scheme pkix.AlgorithmIdentifier
	Data   []byte
}

type pbes2 struct{ Derivation, Cipher pkix.AlgorithmIdentifier }

type pbkdf2Values struct {
	Salt   []byte
	Rounds int
	Length int                      `asn1:"optional"`
	Hash   pkix.AlgorithmIdentifier `asn1:"optional"`
}

type scryptValues struct {
	Salt            []byte
	Cost, Block     int
	Parallelization int
	Length          int `asn1:"optional"`
}

// scryptBytesMax bounds the memory that the derivation of a key with scrypt takes. OpenSSL writes keys that
// need 16 MB, and reads none that need more than 32 MB.
const scryptBytesMax = 1 << 30

var (
	schemePBES2  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	schemePBKDF2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	schemeScrypt = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11591, 4, 11}
)

// keyHashes are the hash functions that PBKDF2 may use, by the name of their HMAC; "" is the default.
var keyHashes = map[string]func() hash.Hash{
	"":                   sha1.New,
	"1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New,
	"1.2.840.113549.2.10": sha512.New384, "1.2.840.113549.2.11": sha512.New,
}

// keyCiphers are the ciphers that a key may be encrypted with, all in CBC mode.
var keyCiphers = map[string]struct {
	keyBytes int
	make     func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

var (
	errKeyForm   = errors.New("the encrypted key is damaged")
	errKeyMemory = errors.New("reading the encrypted key takes more than 1 GB of memory: re-encrypt it with fewer scrypt rounds")
	errPassword  = errors.New("the key cannot be decrypted with tls-key-file-pass")
)

// decryptKey returns the private key in a block "ENCRYPTED PRIVATE KEY".
func decryptKey(der []byte, pass string) ([]byte, error) {
	var key encryptedKey
	var scheme pbes2
	var iv []byte
	if !parse(der, &key) {
		return nil, errKeyForm
	}
	if !key.Scheme.Algorithm.Equal(schemePBES2) {
		return nil, fmt.Errorf("the key is encrypted with an unknown scheme (%s)", key.Scheme.Algorithm)
	}
	if !parse(key.Scheme.Parameters.FullBytes, &scheme) || !parse(scheme.Cipher.Parameters.FullBytes, &iv) {
		return nil, errKeyForm
	}
	kind, known := keyCiphers[scheme.Cipher.Algorithm.String()]
	if !known {
		return nil, fmt.Errorf("the key is encrypted with an unknown cipher (%s)", scheme.Cipher.Algorithm)
	}
	secret, err := deriveKey(&scheme.Derivation, pass, kind.keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := kind.make(secret)
	if err != nil {
		return nil, err
	}
	size := block.BlockSize()
	if len(iv) != size || len(key.Data) == 0 || len(key.Data)%size != 0 {
		return nil, errKeyForm
	}
	plain := make([]byte, len(key.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, key.Data)
	// The last byte says how many bytes, all equal to it, fill the last block.
	fill := int(plain[len(plain)-1])
	if fill < 1 || fill > size || !bytes.HasSuffix(plain, bytes.Repeat([]byte{byte(fill)}, fill)) {
		return nil, errPassword
	}
	if plain = plain[:len(plain)-fill]; !parse(plain, new(asn1.RawValue)) {
		return nil, errPassword
	}
	return plain, nil
}

// deriveKey makes the key of a cipher, of size bytes, from the passphrase.
func deriveKey(how *pkix.AlgorithmIdentifier, pass string, size int) ([]byte, error) {
	switch {
	case how.Algorithm.Equal(schemePBKDF2):
		var values pbkdf2Values
		if !parse(how.Parameters.FullBytes, &values) || values.Rounds < 1 {
			return nil, errKeyForm
		}
		newHash := keyHashes[values.Hash.Algorithm.String()]
		if newHash == nil {
			return nil, fmt.Errorf("the key is encrypted with an unknown hash function (%s)", values.Hash.Algorithm)
		}
		return pbkdf2.Key(newHash, pass, values.Salt, values.Rounds, size)
	case how.Algorithm.Equal(schemeScrypt):
		var values scryptValues
		if !parse(how.Parameters.FullBytes, &values) || values.Cost < 2 || values.Block < 1 {
			return nil, errKeyForm
		}
		if max(values.Cost, values.Parallelization) > scryptBytesMax/128/values.Block {
			return nil, errKeyMemory
		}
		return scrypt.Key([]byte(pass), values.Salt, values.Cost, values.Block, values.Parallelization, size)
	}
	return nil, fmt.Errorf("the key is encrypted with an unknown key derivation function (%s)", how.Algorithm)
}

// parse reads all of der into value, a pointer.
func parse(der []byte, value any) bool {
	rest, err := asn1.Unmarshal(der, value)
	return err == nil && len(rest) == 0
}
