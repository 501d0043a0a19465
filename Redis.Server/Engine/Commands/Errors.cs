using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Commands;

internal static class Errors
{
    public static ReadOnlySpan<byte> WrongType => "WRONGTYPE Operation against a key holding the wrong kind of value"u8;

    public static ReadOnlySpan<byte> Syntax => "ERR syntax error"u8;

    public static ReadOnlySpan<byte> NoSuchKey => "ERR no such key"u8;

    public static ReadOnlySpan<byte> NotInteger => "ERR value is not an integer or out of range"u8;

    public static ReadOnlySpan<byte> NotInt32 =>
        "ERR value is out of range, value must between -2147483648 and 2147483647"u8;

    public static ReadOnlySpan<byte> SameObject => "ERR source and destination objects are the same"u8;

    public static ReadOnlySpan<byte> NoSuchDatabase => "ERR DB index is out of range"u8;

    public static ReadOnlySpan<byte> NoSelectInCluster => "ERR SELECT is not allowed in cluster mode"u8;

    public static ReadOnlySpan<byte> OnlyFirstDatabase =>
        "ERR databases other than 0 can be used once all nodes of the cluster run a release that knows them: INFO raft shows their versions"u8;

    public static ReadOnlySpan<byte> NotFloat => "ERR value is not a valid float"u8;

    public static ReadOnlySpan<byte> ReadOnly => "READONLY You can't write against a read only replica."u8;

    public static ReadOnlySpan<byte> OutOfRange => "ERR value is out of range"u8;

    public static ReadOnlySpan<byte> NotNegatable =>
        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"u8;

    public static ReadOnlySpan<byte> TimeoutTooLong => "ERR timeout is out of range"u8;

    public static ReadOnlySpan<byte> NotPositive => "ERR value is out of range, must be positive"u8;

    public static ReadOnlySpan<byte> IndexOutOfRange => "ERR index out of range"u8;

    public static ReadOnlySpan<byte> StringTooLong => "ERR string exceeds maximum allowed size (proto-max-bulk-len)"u8;

    public static ReadOnlySpan<byte> Overflow => "ERR increment or decrement would overflow"u8;

    public static ReadOnlySpan<byte> Skipped =>
        "ERR the request could not be applied, and an operator has skipped it. It has changed no data"u8;

    public static ReadOnlySpan<byte> NotInTransaction => "ERR Command not allowed inside a transaction"u8;

    public static ReadOnlySpan<byte> OutOfMemory => "OOM command not allowed when used memory > 'maxmemory'."u8;

    public static ReadOnlySpan<byte> NoReplicas => "NOREPLICAS Not enough good replicas to write."u8;

    public static ReadOnlySpan<byte> AfterOutOfMemory =>
        "OOM command not run, because an earlier command of the transaction lacked memory."u8;

    /// <summary>A script may store the text, so older group versions keep the old wording.</summary>
    public static ReadOnlySpan<byte> OverHardLimit(int version) => version >= GroupVersion.MajorityMemory
        ? "OOM command not allowed when it needs more memory than the nodes have left."u8
        : "OOM command not allowed when it needs more memory than the smallest node has left."u8;

    public static ReadOnlySpan<byte> NanOrInfinity => "ERR increment would produce NaN or Infinity"u8;

    /// <summary>
    /// The error for a feature that an older member may not support. Until all members support the feature, all of them
    /// reply with this error, so that their states do not diverge.
    /// </summary>
    public static string NotSupportedByAll(string command) =>
        $"ERR '{command}' can be used once all nodes of the cluster run a release that knows it: INFO raft shows their versions";
}
