namespace Redis.Server.Tests.Applications;

/// <summary>A dependency is not installed, so the test is skipped.</summary>
internal sealed class MissingException(string message) : Exception(message);
