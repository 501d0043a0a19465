namespace Redis.Server.Tests.Applications;

/// <summary>A dependency is not installed, so the test is skipped.</summary>
internal sealed class MissingDependencyException(string message) : Exception(message);
