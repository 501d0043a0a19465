namespace Redis.Server.Engine.Scripting;

/// <summary>The restrictions on a running script, and whether it has written.</summary>
/// <param name="IsReadOnly">Whether write commands are rejected.</param>
/// <param name="IsOverMaxMemory">
/// Whether maxmemory is exceeded. If so, a command that may use more memory is rejected, unless the script has already
/// written.
/// </param>
/// <param name="HasWritten">Whether the script has called a write command.</param>
internal readonly record struct ScriptRun(bool IsReadOnly, bool IsOverMaxMemory, bool HasWritten = false);
