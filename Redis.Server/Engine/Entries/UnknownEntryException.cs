namespace Redis.Server.Engine.Entries;

/// <summary>Only a newer release can apply an entry. The message names what this one does not know.</summary>
internal sealed class UnknownEntryException(string what) : Exception(what);
