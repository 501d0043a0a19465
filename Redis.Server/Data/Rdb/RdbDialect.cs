namespace Redis.Server.Data;

/// <summary>For whom values are written.</summary>
/// <param name="IsDump">
/// Whether they are to be the very bytes of Redis's DUMP, in the first form that has room for all there is.
/// </param>
/// <param name="HasFieldTimes">
/// Whether a hash whose fields expire says so itself, in Redis 7.4's form, which 7.0 refuses; else its times stand
/// elsewhere (<see cref="FieldTimes"/>).
/// </param>
internal readonly record struct RdbDialect(bool IsDump, bool HasFieldTimes);
