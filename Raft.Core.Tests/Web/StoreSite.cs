using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>A web server on loopback, below the path base /app. Only the user "ann" is an operator.</summary>
internal sealed class StoreSite(WebApplication app, LogLines log) : IAsyncDisposable
{
    public const string Operators = "operators";

    public WebApplication App => app;

    public LogLines Log => log;

    public string Origin { get; } = app.Urls.Single();

    /// <summary>Keeps cookies, and follows no redirect.</summary>
    public HttpClient Client { get; } = new(new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false })
    {
        BaseAddress = new Uri($"{app.Urls.Single()}/app/"),
    };

    public static async Task<StoreSite> StartAsync(
        RaftStore store, Action<WebApplication> map, Action<IServiceCollection>? add = null)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseUrls("http://127.0.0.1:0");
        LogLines log = new();
        builder.Logging.AddProvider(log);
        builder.Services.AddSingleton(store).AddRouting().AddDataProtection().PersistKeysToRaftStore();
        builder.Services.AddAuthentication().AddCookie();
        builder.Services.AddAuthorizationBuilder().AddPolicy(Operators, policy => policy.RequireUserName("ann"));
        add?.Invoke(builder.Services);

        WebApplication app = builder.Build();
        app.UsePathBase("/app").UseRouting().UseAuthentication().UseAuthorization();
        app.MapGet("/login/{user}", async (HttpContext context, string user) =>
        {
            await context.SignInAsync(new ClaimsPrincipal(new ClaimsIdentity([new(ClaimTypes.Name, user)], "test")));
            return user;
        }).AllowAnonymous();
        map(app);
        await app.StartAsync();
        return new StoreSite(app, log);
    }

    public async Task LogInAsync(string user) => await Client.GetStringAsync($"login/{user}");

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await app.StopAsync();
        await app.DisposeAsync();
    }
}
