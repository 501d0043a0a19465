namespace Raft.Storage;

/// <summary>Constants of the low-level API, which may still change between releases.</summary>
internal static class LowLevelApi
{
    /// <summary>The diagnostic that a program suppresses in order to use the API.</summary>
    public const string Id = "RAFT001";
}
