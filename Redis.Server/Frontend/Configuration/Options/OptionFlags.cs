namespace Redis.Server.Frontend.Configuration;

/// <summary>Controls when an option can be changed and how it is parsed and shown.</summary>
[Flags]
internal enum OptionFlags
{
    /// <summary>The option can be set at any time and takes effect immediately.</summary>
    None = 0,

    /// <summary>The option is read only at startup; CONFIG SET rejects it.</summary>
    Immutable = 1,

    /// <summary>CONFIG SET rejects the option unless enable-protected-configs allows the change.</summary>
    Protected = 2,

    /// <summary>CONFIG GET returns the option only for its exact name, not for a glob.</summary>
    Hidden = 4,

    /// <summary>The option can be changed only until the node becomes a member of a cluster.</summary>
    FixedAfterInit = 8,

    /// <summary>The value is a secret and is never logged.</summary>
    Sensitive = 16,

    /// <summary>The value consists of several words, which CONFIG SET takes as one space-separated argument.</summary>
    MultiWord = 32,

    /// <summary>The option is stored and reported for compatibility with Redis, but has no effect.</summary>
    NoEffect = 64,

    /// <summary>
    /// The option does not exist in Redis. CONFIG SET accepts its current value even if the option is immutable,
    /// because tools write back the values that they have read.
    /// </summary>
    NotInRedis = 128,

    /// <summary>
    /// The option names a file whose content may change, so CONFIG SET applies even an unchanged value.
    /// </summary>
    Volatile = 256,

    /// <summary>
    /// The option says where the node's data is. CONFIG SET accepts only the present place, because the files stay
    /// there, and a restart after CONFIG REWRITE would not find them.
    /// </summary>
    LocatesData = 512,

    /// <summary>The option decides what applications see, so all members of a group use one value.</summary>
    Group = 1024,

    /// <summary>At startup each directive adds its words to those before, and an empty one clears them.</summary>
    Cumulative = 2048,

    /// <summary>
    /// CONFIG REWRITE deletes the option's line if it has its default, so that an earlier release can read the file.
    /// </summary>
    OmittedIfDefault = 4096,
}
