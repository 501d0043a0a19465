namespace Redis.Server.Engine.Values;

internal enum ListEnd
{
    /// <summary>LEFT: index 0.</summary>
    Head,

    /// <summary>RIGHT: index -1.</summary>
    Tail,
}
