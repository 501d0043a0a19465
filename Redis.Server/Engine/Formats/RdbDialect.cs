namespace Redis.Server.Engine.Formats;

/// <summary>Selects the RDB encodings with which values are written.</summary>
/// <param name="IsDump">
/// Whether the bytes must equal those of Redis's DUMP, using the oldest encoding that can represent the value.
/// </param>
/// <param name="HasFieldExpiries">
/// Whether a hash with expiring fields uses Redis 7.4's encoding, which 7.0 rejects. If false, the fields' expiry times
/// are written separately from the hash (<see cref="Rdb.HashFieldExpiries"/>).
/// </param>
/// <param name="HasStreamState">
/// Whether a stream with the state of IDMP or XNACK uses the encoding of Redis 8.6 or 8.8, as in any DUMP.
/// </param>
internal readonly record struct RdbDialect(bool IsDump, bool HasFieldExpiries, bool HasStreamState = false);
