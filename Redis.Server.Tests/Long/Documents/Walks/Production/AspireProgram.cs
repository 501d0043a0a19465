using System.Diagnostics;

namespace Redis.Server.Tests.Documents.Walks.Production;

/// <summary>
/// A program around the Aspire sample of docs/direct-connections.md. Five times a second, it runs the health checks,
/// increments a counter, and prints both results on a line.
/// </summary>
internal static class AspireProgram
{
    private static readonly TimeSpan BuildTimeout = TimeSpan.FromMinutes(10);

    /// <summary>Builds it outside the source tree, whose settings would apply, and returns its folder.</summary>
    public static async Task<string> BuildAsync()
    {
        using TemporaryDirectory sources = new();
        await File.WriteAllTextAsync(sources["app.csproj"], $"""
            <Project Sdk="Microsoft.NET.Sdk.Web">
              <PropertyGroup>
                <TargetFramework>net{Environment.Version.ToString(2)}</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <NuGetAudit>false</NuGetAudit>
                <RunAnalyzers>false</RunAnalyzers>
              </PropertyGroup>
              <ItemGroup>
                <PackageReference Include="Aspire.StackExchange.Redis" Version="17.0.0" />
                <PackageReference Include="StackExchange.Redis" Version="3.6.0" />
              </ItemGroup>
            </Project>
            """);
        await File.WriteAllTextAsync(sources["app.cs"], $$"""
            using Microsoft.Extensions.Diagnostics.HealthChecks;
            using StackExchange.Redis;

            var builder = Host.CreateApplicationBuilder();
            builder.Logging.ClearProviders();
            {{Page.ReadAll("direct-connections.md").Block("TLS and passwords", "builder.AddRedisClient")}}
            using IHost host = builder.Build();
            IDatabase database = host.Services.GetRequiredService<IConnectionMultiplexer>().GetDatabase();
            while (true)
            {
                HealthReport report = await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync();
                string write = await database.StringIncrementAsync("aspire")
                    .ContinueWith(task => task.IsCompletedSuccessfully ? "written" : "failed");
                Console.WriteLine($"{report.Entries.Single().Value.Status} {write}");
                await Task.Delay(200);
            }
            """);
        string folder = SourceTree.PathOf("artifacts", "aspire");
        ProcessStartInfo start = new("dotnet", ["build", sources.Path, "-o", folder, "--disable-build-servers"]);
        (int code, string output) = await ExternalProcess.RunAsync(start, BuildTimeout);
        return code == 0 ? folder : throw new InvalidOperationException($"The build has failed:\n{output}");
    }
}
