namespace Redis.Server.Engine.Values;

/// <summary>The types of values, as TYPE names them.</summary>
internal enum RedisType : byte
{
    None,

    String,

    List,

    Set,

    SortedSet,

    Hash,

    Stream,
}
