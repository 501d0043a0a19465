namespace Redis.Server.Engine.Commands;

/// <summary>
/// The kinds of items that every shard group of a cluster needs, so that a change in one group is copied to all others.
/// The numbers are stored in requests, the log and snapshots.
/// </summary>
internal enum SharedItemKind : byte
{
    /// <summary>An ACL user; the value is its rules.</summary>
    User = 1,

    /// <summary>A function library; the value is its code.</summary>
    Library = 2,

    /// <summary>A loaded script; the value is its source.</summary>
    Script = 3,
}
